//! Embeds the static files of the web console in the library.

use std::path::PathBuf;
use std::{fs, io};

/// The console's folder, relative to this package.
const CONSOLE: &str = "../../console";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={CONSOLE}");
    let out = PathBuf::from(std::env::var_os("OUT_DIR").unwrap_or_default());
    fs::write(out.join("console.rs"), format!("&[{}]", console_files("")?))
}

/// The files below a folder of `console/` as Rust code: `(path, content),` for each.
fn console_files(folder: &str) -> io::Result<String> {
    let mut entries = Vec::new();
    for entry in fs::read_dir(format!("{CONSOLE}/{folder}"))? {
        let entry = entry?;
        let path = format!("{folder}{}", entry.file_name().display());
        if entry.file_type()?.is_dir() {
            entries.push(console_files(&format!("{path}/"))?);
        } else if matches!(path.rsplit('.').next(), Some("html" | "js" | "css" | "svg")) {
            let file = format!(r#"concat!(env!("CARGO_MANIFEST_DIR"), "/{CONSOLE}/", {path:?})"#);
            entries.push(format!("({path:?}, include_str!({file})),\n"));
        }
    }
    entries.sort();
    Ok(entries.concat())
}
