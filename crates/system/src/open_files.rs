//! Raises the process's limit on open files. A shell on macOS starts programs with 256, and one on Linux with 1,024.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the limit to `wanted`, or as near to it as the system allows, and returns the limit. It never lowers it.
pub fn allow_open_files(wanted: u64) -> u64 {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let set = |files| {
        let current = Some(files);
        setrlimit(Resource::Nofile, Rlimit { current, maximum }).is_ok()
    };
    let wanted = wanted.min(maximum.unwrap_or(u64::MAX));
    raise(current.unwrap_or(u64::MAX), wanted, set)
}

/// Searches for the highest limit that `set` accepts: macOS reports no maximum, and yet has one, often 10,240.
fn raise(mut allowed: u64, mut most: u64, mut set: impl FnMut(u64) -> bool) -> u64 {
    let mut tried = most;
    while allowed < most {
        match set(tried) {
            true => allowed = tried,
            false => most = tried - 1,
        }
        tried = most - (most - allowed) / 2;
    }
    allowed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reaches_the_highest_limit_that_the_system_accepts() {
        for (present, wanted, accepted, expected) in [
            (256, 10_512, 10_240, 10_240),
            (256, 10_512, u64::MAX, 10_512),
            (256, u64::MAX, 24_576, 24_576),
            (256, 10_512, 0, 256),
            (20_000, 10_512, u64::MAX, 20_000),
        ] {
            let mut limit = present;
            let set = |files| {
                if files <= accepted {
                    limit = files;
                }
                files <= accepted
            };
            assert_eq!(raise(present, wanted, set), expected);
            assert_eq!(limit, expected);
        }
    }
}
