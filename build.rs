//! Builds the checked-out commit (as `CRANE_COMMIT`) and the files of the console into the program.
//!
//! A build outside a checkout (an archive, a container without `.git`) uses the environment
//! variable `CRANE_COMMIT`, or `unknown`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-env-changed=CRANE_COMMIT");
    let given =
        std::env::var_os("CRANE_COMMIT").map(|commit| commit.to_string_lossy().into_owned());
    let commit = given
        .filter(|commit| {
            commit
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || c == '-')
        })
        .filter(|commit| !commit.is_empty())
        .or_else(commit_of_checkout)
        .unwrap_or_else(|| "unknown".to_owned());
    println!("cargo::rustc-env=CRANE_COMMIT={commit}");

    println!("cargo::rerun-if-changed=console");
    let out = PathBuf::from(std::env::var_os("OUT_DIR").unwrap_or_default());
    fs::write(out.join("console.rs"), format!("&[{}]", console_files("")?))
}

/// The files below a folder of `console/` as Rust code: `(path, content),` for each.
fn console_files(folder: &str) -> io::Result<String> {
    let mut entries = Vec::new();
    for entry in fs::read_dir(format!("console/{folder}"))? {
        let entry = entry?;
        let path = format!("{folder}{}", entry.file_name().display());
        if entry.file_type()?.is_dir() {
            entries.push(console_files(&format!("{path}/"))?);
        } else if matches!(path.rsplit('.').next(), Some("html" | "js" | "css" | "svg")) {
            let file = format!(r#"concat!(env!("CARGO_MANIFEST_DIR"), "/console/", {path:?})"#);
            entries.push(format!("({path:?}, include_str!({file})),\n"));
        }
    }
    entries.sort();
    Ok(entries.concat())
}

/// The commit that is checked out.
fn commit_of_checkout() -> Option<String> {
    // An archive unpacked inside some other repository is not that repository.
    let top = git(&["rev-parse", "--show-toplevel"])?;
    let here = env!("CARGO_MANIFEST_DIR");
    if Path::new(&top).canonicalize().ok()? != Path::new(here).canonicalize().ok()? {
        return None;
    }
    // Both are written when the checkout moves to another commit. A file that does not exist would
    // make every build run this again.
    for file in ["HEAD", "logs/HEAD"] {
        if let Some(path) = git(&["rev-parse", "--git-path", file])
            && Path::new(&path).exists()
        {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "--short=12", "HEAD"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    let text = text.trim();
    (output.status.success() && !text.is_empty()).then(|| text.to_owned())
}
