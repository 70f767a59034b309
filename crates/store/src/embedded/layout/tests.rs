//! The format, the lock and the permissions of a directory.

#![allow(clippy::unwrap_used)]
use super::*;

#[test]
fn a_directory_of_another_format_is_left_alone() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join(FORMAT_FILE);
    fs::write(&file, "crane store 9\n").unwrap();
    for error in [
        Layout::open(dir.path(), &Faults::default()).unwrap_err(),
        Layout::inspect(dir.path()).unwrap_err(),
    ] {
        let text = error.to_string();
        assert!(text.contains("\"crane store 9\""), "{text}");
        assert!(text.contains("delete that directory"), "{text}");
    }
    assert_eq!(fs::read_to_string(&file).unwrap(), "crane store 9\n");
    assert!(!dir.path().join("journal").exists());
}

#[test]
fn only_the_owner_can_read_a_new_directory() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("data");
    Layout::open(&root, &Faults::default()).unwrap();
    let mode = fs::metadata(root).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o700);
}

#[test]
fn hides_the_runs_in_a_directory_that_others_can_read() {
    let dir = tempfile::tempdir().unwrap();
    let (root, journal) = (dir.path(), dir.path().join("journal"));
    fs::create_dir(&journal).unwrap();
    for path in [root, journal.as_path()] {
        fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
    }
    Layout::open(root, &Faults::default()).unwrap();
    let mode = |path: &Path| fs::metadata(path).unwrap().mode() & 0o777;
    assert_eq!(mode(root), 0o755);
    for part in PARTS {
        assert_eq!(mode(&root.join(part)), 0o700, "{part}");
    }
}

#[test]
fn names_the_process_that_has_a_store_open() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(holder(dir.path()), None);
    let layout = Layout::open(dir.path(), &Faults::default()).unwrap();
    assert_eq!(holder(dir.path()), Some(std::process::id()));
    drop(layout);
    assert_eq!(holder(dir.path()), None);
}

#[test]
fn unlocks_when_a_starting_process_has_a_copy_of_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let layout = Layout::open(dir.path(), &Faults::default()).unwrap();
    let copy = layout.lock.try_clone().unwrap();
    drop(layout);
    drop(Layout::inspect(dir.path()).unwrap());
    drop(copy);
}

#[test]
fn reports_system_errors_without_places_in_the_source_of_sled() {
    let wrapped = io::Error::other("sled:/a/b/heap.rs:792 -> Too many open files (os error 24)");
    let told = plain(wrapped);
    assert_eq!(told.raw_os_error(), Some(24));
    let wrapped = io::Error::new(io::ErrorKind::InvalidData, "sled:/a/heap.rs:7 -> bad crc");
    let told = plain(wrapped);
    assert_eq!(
        (told.kind(), told.to_string().as_str()),
        (io::ErrorKind::InvalidData, "bad crc")
    );
    assert_eq!(plain(io::Error::other("x -> y")).to_string(), "x -> y");
}
