//! A macro that embeds the Git commit from which a program is built.
//!
//! A build script could find it too, but Cargo would then compile the library and the tests of that package again at
//! each commit. With a macro, it compiles only the target that calls it.

use std::env;
use std::path::Path;
use std::process::Command;

use proc_macro::TokenStream;

/// Expands to the checked-out commit, as a `&'static str`.
///
/// The environment variable `CRANE_COMMIT` takes precedence, for builds outside a checkout, such as from an archive.
/// Without either, the text is `unknown`.
#[proc_macro]
pub fn commit(_: TokenStream) -> TokenStream {
    let (commit, files) = match given() {
        Some(commit) => (commit, Vec::new()),
        None => checked_out().unwrap_or_else(|| ("unknown".to_owned(), Vec::new())),
    };
    // The constants are not used. They tell Cargo what the result depends on.
    let watch = |file| format!("const _: &[u8] = include_bytes!({file:?});");
    let watched: String = files.iter().map(watch).collect();
    format!(r#"{{ const _: Option<&str> = option_env!("CRANE_COMMIT"); {watched} {commit:?} }}"#)
        .parse()
        .expect("the strings are quoted")
}

fn given() -> Option<String> {
    let commit = env::var_os("CRANE_COMMIT")?.into_string().ok()?;
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '-';
    (!commit.is_empty() && commit.chars().all(is_word)).then_some(commit)
}

/// The commit of the calling package's checkout, and the files that change when another commit is checked out.
fn checked_out() -> Option<(String, Vec<String>)> {
    let package = env::var_os("CARGO_MANIFEST_DIR")?;
    let package = Path::new(&package).canonicalize().ok()?;
    let ask = |question: &[&str]| rev_parse(&package, question);
    // If the sources were unpacked inside an unrelated repository, that repository's commit must not be used.
    let is_workspace = |folder: &&Path| folder.join("Cargo.lock").is_file();
    let workspace = package.ancestors().find(is_workspace)?;
    if Path::new(&ask(&["--show-toplevel"])?).canonicalize().ok()? != workspace {
        return None;
    }
    let files = ["HEAD", "logs/HEAD"]
        .into_iter()
        .filter_map(|file| Some(package.join(ask(&["--git-path", file])?)))
        .filter(|file| file.is_file())
        .filter_map(|file| file.into_os_string().into_string().ok());
    Some((ask(&["--short=12", "HEAD"])?, files.collect()))
}

fn rev_parse(directory: &Path, arguments: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    git.current_dir(directory).arg("rev-parse").args(arguments);
    let output = git.output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    let text = text.trim();
    (output.status.success() && !text.is_empty()).then(|| text.to_owned())
}
