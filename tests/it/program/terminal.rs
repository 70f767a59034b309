//! A terminal: what a program writes to it, and what a test types.

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;

use rustix::fs::{Mode, OFlags, open};
use rustix::pty::{self, OpenptFlags};
use rustix::termios::{Winsize, tcsetwinsize};

use super::process::eventually;

/// The two sides of a new terminal: that of its keyboard and screen, and that of a process.
pub(crate) fn sides() -> (OwnedFd, OwnedFd) {
    let keyboard = pty::openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
    pty::grantpt(&keyboard).unwrap();
    pty::unlockpt(&keyboard).unwrap();
    let name = pty::ptsname(&keyboard, Vec::new()).unwrap();
    // The test does not make it its own.
    let process = open(name, OFlags::RDWR | OFlags::NOCTTY, Mode::empty()).unwrap();
    (keyboard, process)
}

/// A terminal on which a program reads its input and writes its errors.
pub(crate) struct Terminal {
    keyboard: File,
    /// What was written and not looked at yet.
    screen: Arc<Mutex<String>>,
}

impl Terminal {
    /// Starts the program on a terminal of its own; its output goes elsewhere.
    pub(crate) fn start(command: Command) -> (Self, Child) {
        Self::spawn(command, sides(), Stdio::piped())
    }

    /// Starts the program with its output on a terminal of 80 by 24 characters.
    pub(crate) fn full_screen(command: Command) -> (Self, Child) {
        let (keyboard, process) = sides();
        let size = Winsize {
            ws_row: 24,
            ws_col: 80,
            ws_xpixel: 0,
            ws_ypixel: 0,
        };
        tcsetwinsize(&process, size).unwrap();
        let output = process.try_clone().unwrap().into();
        Self::spawn(command, (keyboard, process), output)
    }

    fn spawn(
        mut command: Command,
        (keyboard, process): (OwnedFd, OwnedFd),
        output: Stdio,
    ) -> (Self, Child) {
        let child = command
            .env("TERM", "xterm")
            .stdin(process.try_clone().unwrap())
            .stderr(process)
            .stdout(output)
            .spawn()
            .unwrap();
        let keyboard = File::from(keyboard);
        let screen = Arc::new(Mutex::new(String::new()));
        let (mut written, shown) = (keyboard.try_clone().unwrap(), screen.clone());
        // Until the last process has closed the other side.
        thread::spawn(move || {
            let mut bytes = [0; 4_096];
            while let Ok(count @ 1..) = written.read(&mut bytes) {
                let text = String::from_utf8_lossy(&bytes[..count]);
                shown.lock().unwrap().push_str(&text);
            }
        });
        (Self { keyboard, screen }, child)
    }

    /// Waits until this text is written, after what was waited for before.
    #[track_caller]
    pub(crate) fn wait_for(&self, text: &str) {
        eventually(text, || {
            let mut screen = self.screen.lock().unwrap();
            let found = screen.find(text);
            if let Some(at) = found {
                screen.drain(..at + text.len());
            }
            found.is_some()
        });
    }

    /// Types these keys.
    pub(crate) fn press(&mut self, keys: &str) {
        write!(self.keyboard, "{keys}").unwrap();
    }

    /// Types a line.
    pub(crate) fn enter(&mut self, line: &str) {
        writeln!(self.keyboard, "{line}").unwrap();
    }
}
