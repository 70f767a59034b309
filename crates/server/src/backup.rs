//! Checks the directory to which a backup is to be written. The API and the command line have the same rules.

use std::fs::DirEntry;
use std::io::ErrorKind;
use std::path::{Component, Path, PathBuf};

/// Checks that a backup of the data directory `data` may be written to `target`.
///
/// # Errors
/// A sentence that names `target` and what is wrong with it.
pub fn check_target(data: &Path, target: &Path) -> Result<(), String> {
    let shown = target.display();
    if !target.is_absolute() {
        return Err(format!("{shown} is not an absolute path"));
    }
    let unusable = |error| format!("cannot use {shown} for a backup: {error}");
    let resolved = resolve(target).map_err(unusable)?;
    if data
        .canonicalize()
        .is_ok_and(|data| resolved.starts_with(data))
    {
        return Err(format!(
            "{shown} is inside the data directory; choose a directory outside it, on another disk \
             if possible"
        ));
    }
    // An otherwise empty volume has `lost+found` in its root, so that does not count as content.
    let is_content = |entry: DirEntry| entry.file_name() != "lost+found";
    match target
        .read_dir()
        .map(|entries| entries.flatten().any(is_content))
    {
        Ok(false) => Ok(()),
        Ok(true) => Err(format!("{shown} is not empty; choose a new directory")),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(unusable(error)),
    }
}

/// An absolute path without links and `..`, as it will be when its missing directories are created.
fn resolve(path: &Path) -> std::io::Result<PathBuf> {
    let mut resolved = PathBuf::new();
    for part in path.components() {
        if part == Component::ParentDir {
            resolved.pop();
            continue;
        }
        resolved.push(part);
        match resolved.canonicalize() {
            Ok(real) => resolved = real,
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(resolved)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_a_new_directory_outside_the_data() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        std::fs::create_dir(path("data")).unwrap();
        std::fs::create_dir(path("empty")).unwrap();
        std::fs::write(path("file"), "").unwrap();
        std::os::unix::fs::symlink(path("data"), path("link")).unwrap();
        let check = |name: &str| check_target(&path("data"), &path(name));
        for name in ["empty", "new/deeper", "data-copy", "data/../new"] {
            assert_eq!(check(name), Ok(()), "{name}");
        }
        for (name, reason) in [
            ("data", "inside"),
            ("data/new/deeper", "inside"),
            ("link/new", "inside"),
            ("new/../link/new", "inside"),
            (".", "not empty"),
            ("file", "cannot use"),
        ] {
            assert!(check(name).unwrap_err().contains(reason), "{name}");
        }
        assert!(check_target(&path("data"), Path::new("relative")).is_err());
    }
}
