//! Checks the PostgreSQL settings with which a server may lose commits, and refuses such a server unless the store's
//! options accept it.

use super::Options;
use crate::Error;

/// The settings that make a commit survive a crash of the machine, unless the server's storage guarantees that itself.
const OF_STORAGE: [&str; 2] = ["fsync", "full_page_writes"];

/// Without it, a commit is acknowledged before any storage has it.
const OF_COMMITS: &str = "synchronous_commit";

/// Checks a server on which the settings in `off` are turned off. Returns, as text, those that are accepted only
/// because of `allow_unsafe`.
pub(super) fn check(
    off: &[String],
    options: &Options,
    place: &str,
) -> Result<Option<String>, Error> {
    let is_off = |setting: &&str| off.iter().any(|name| name == setting);
    let mut risks = Vec::new();
    if !options.durable_without_fsync {
        risks.extend(OF_STORAGE.into_iter().filter(is_off));
    }
    let doubts_storage = !risks.is_empty();
    let doubts_commits = is_off(&OF_COMMITS);
    if doubts_commits {
        risks.push(OF_COMMITS);
    }
    if risks.is_empty() || !options.acknowledges_runs {
        return Ok(None);
    }
    let risks = format!("{} = off", risks.join(" = off, "));
    if options.allow_unsafe {
        return Ok(Some(risks));
    }
    let advice = match (doubts_storage, doubts_commits) {
        (true, false) => {
            "switch it on, or set store.durable_without_fsync if its storage is durable by itself, as Neon's is"
        }
        (true, true) => {
            "switch it on, or switch on only synchronous_commit and set store.durable_without_fsync if its storage \
             is durable by itself, as Neon's is"
        }
        (false, _) => "switch it on",
    };
    let text = format!(
        "{place} has {risks} and may lose runs that were acknowledged; {advice}; to accept the loss, set \
         store.allow_unsafe"
    );
    Err(Error::Unsuitable(text.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conformance::TestClock;

    fn judge(off: &str, change: fn(&mut Options)) -> Result<Option<String>, String> {
        let mut options = Options::new("", "a", TestClock::default().as_clock());
        change(&mut options);
        let off = Vec::from_iter(off.split_whitespace().map(str::to_owned));
        check(&off, &options, "db").map_err(|error| error.to_string())
    }

    const ALL: &str = "fsync full_page_writes synchronous_commit";

    #[test]
    fn a_durable_storage_excuses_everything_but_asynchronous_commits() {
        let durable = |options: &mut Options| options.durable_without_fsync = true;
        assert_eq!(judge("fsync full_page_writes", durable), Ok(None));
        let refusal = judge(ALL, durable).unwrap_err();
        assert!(
            refusal.contains("has synchronous_commit = off and"),
            "{refusal}"
        );
    }

    #[test]
    fn a_refusal_names_only_the_settings_that_help() {
        for (off, helps) in [("fsync", true), (ALL, true), ("synchronous_commit", false)] {
            let refusal = judge(off, |_| {}).unwrap_err();
            assert_eq!(
                refusal.contains("store.durable_without_fsync"),
                helps,
                "{refusal}"
            );
            assert!(refusal.contains("store.allow_unsafe"), "{refusal}");
        }
    }

    #[test]
    fn allow_unsafe_tells_what_only_it_has_accepted() {
        let allowed = |options: &mut Options| options.allow_unsafe = true;
        assert_eq!(judge("", allowed), Ok(None));
        let accepted = judge("fsync synchronous_commit", allowed).unwrap();
        assert_eq!(accepted.unwrap(), "fsync = off, synchronous_commit = off");
        let both = |options: &mut Options| {
            (options.allow_unsafe, options.durable_without_fsync) = (true, true);
        };
        assert_eq!(
            judge(ALL, both).unwrap().unwrap(),
            "synchronous_commit = off"
        );
    }

    #[test]
    fn a_command_that_acknowledges_nothing_takes_any_server_silently() {
        assert_eq!(
            judge(ALL, |options| options.acknowledges_runs = false),
            Ok(None)
        );
    }
}
