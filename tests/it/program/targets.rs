//! The two targets of the command line. A test of a command that takes both runs against both through this module.

use super::Home;
use super::serving::Serving;

/// Runs a test on a data directory and then against a server, each in a new home. Its commands need no option for that.
/// Returns its results in this order.
pub(crate) fn on_both<T>(test: impl Fn(&Home) -> T) -> [T; 2] {
    on_both_with("", test)
}

/// Runs a test on a data directory and then against a server, as `on_both` does, with `config` as `crane.toml`.
pub(crate) fn on_both_with<T>(config: &str, test: impl Fn(&Home) -> T) -> [T; 2] {
    [false, true].map(|is_served| {
        let mut home = Home::new();
        home.file("crane.toml", config);
        let server = is_served.then(|| Serving::start(&home));
        home.server = server.as_ref().map(Serving::url);
        // A test that fails shows what it has printed.
        eprintln!("target: {:?}", home.server);
        test(&home)
    })
}

/// Runs a check against a server that the test has prepared, kills the server, and runs the check on its data directory.
/// The check gets the option that names the target. Returns its results in this order.
pub(crate) fn on_server_then_its_data<T>(server: Serving, check: impl Fn(&str) -> T) -> [T; 2] {
    let there = check(&format!("--server {}", server.url()));
    server.kill();
    [there, check("--data d")]
}

impl Home {
    /// Whether its commands go to a server.
    pub(crate) fn is_served(&self) -> bool {
        self.server.is_some()
    }

    /// Runs commands; each has its exit code, and a string that it prints.
    #[track_caller]
    pub(crate) fn check(&self, commands: &[(&str, i32, &str)]) {
        for (line, code, expected) in commands {
            let ended = self.crane(line);
            let is_printed = ended.stdout.contains(expected) || ended.stderr.contains(expected);
            assert!(ended.code == Some(*code) && is_printed, "{line}: {ended:?}");
        }
    }

    /// Starts a command and kills it when it has printed `text`. Its run then stands still in a data directory, and
    /// continues on a server.
    #[track_caller]
    pub(crate) fn run_until(&self, line: &str, text: &str) -> String {
        self.start(line).wait_for(text)
    }
}
