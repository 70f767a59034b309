//! A node's disk that can stall or lose its power: ext4 in an image file. A copy of the image has what was
//! written to the device, and nothing that was only in the file system's cache.
//!
//! A volatile cache inside a real device is not modelled.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use crate::system::{run, try_run};

/// More than `store.disk_reserve` and the files that a store prepares. The image is sparse.
const BYTES: u64 = 1 << 30;
/// The file system writes as little as possible on its own, so that the image does not change while
/// it is copied.
const OPTIONS: &str = "loop,commit=600,noinit_itable";

/// A mounted image. It is unmounted when it is dropped.
pub(crate) struct Disk {
    image: PathBuf,
    mount: PathBuf,
}

impl Disk {
    /// Mounts an empty file system at this directory.
    pub(crate) fn format(mount: &Path) -> Self {
        let disk = Self {
            image: mount.with_extension("img"),
            mount: mount.to_owned(),
        };
        File::create(&disk.image).unwrap().set_len(BYTES).unwrap();
        run("mkfs.ext4", &["-q", "-F", text(&disk.image)]);
        disk.attach();
        disk
    }

    fn attach(&self) {
        let (image, mount) = (text(&self.image), text(&self.mount));
        run("mount", &["-o", OPTIONS, image, mount]);
    }

    fn copy(&self) -> PathBuf {
        self.image.with_extension("cut")
    }

    fn unsynced(&self) -> PathBuf {
        self.mount.join("unsynced")
    }

    /// Makes all writes wait, until the result is dropped.
    pub(crate) fn stall(&self) -> Stall {
        run("fsfreeze", &["--freeze", text(&self.mount)]);
        Stall(self.mount.clone())
    }

    /// Keeps what is on the device now. The node must be paused.
    pub(crate) fn cut_power(&self) {
        fs::write(self.unsynced(), "lost").unwrap();
        let copy = self.copy();
        run("cp", &["--sparse=always", text(&self.image), text(&copy)]);
    }

    /// Continues with what was on the device at `cut_power`. The node must have ended.
    pub(crate) fn restore_power(&self) {
        run("umount", &[text(&self.mount)]);
        fs::rename(self.copy(), &self.image).unwrap();
        self.attach();
        // The negative control.
        let unsynced = fs::read(self.unsynced()).unwrap_or_default();
        assert!(unsynced.is_empty(), "a write without a sync has survived");
    }
}

/// A file system whose writes wait. A process that waits for it cannot even be killed.
pub(crate) struct Stall(PathBuf);

impl Drop for Stall {
    fn drop(&mut self) {
        try_run("fsfreeze", &["--unfreeze", text(&self.0)]);
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        try_run("umount", &[text(&self.mount)]);
    }
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}
