//! Opening a store syncs its own files, and leaves the rest of the machine alone.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use crate::program::{Home, end};

#[test]
fn opening_a_store_does_not_run_the_program_sync() {
    let home = Home::new();
    home.file("sync", "#!/bin/sh\n: > synced\n");
    fs::set_permissions(home.path("sync"), Permissions::from_mode(0o755)).expect("it is ours");
    home.file("plan.yaml", "steps: [{id: say, tool: echo}]");
    for line in ["run plan.yaml", "run plan.yaml", "check", "store scrub"] {
        let mut command = home.command(line.split(' '));
        command.env("PATH", home.path(""));
        let ended = end(assert_cmd::Command::from_std(command));
        assert_eq!(ended.code, Some(0), "{line}: {ended:?}");
        assert!(!home.path("synced").exists(), "{line}");
    }
    // The control: a process that asks for this program finds it.
    let mut control = Command::new("sync");
    control.env("PATH", home.path(""));
    let ran = control.current_dir(home.path("")).status();
    assert!(ran.is_ok() && home.path("synced").exists(), "{ran:?}");
}
