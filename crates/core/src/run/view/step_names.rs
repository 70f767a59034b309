//! Matches step addresses against patterns such as `page.*.draft`. A follow link or a chat pass uses these patterns to
//! select the steps whose text it shows.

use crate::ids::StepIndex;
use crate::limits;
use crate::plan::Finding;
use crate::run::Run;

/// The names in a member `steps`. Each is an address, in which `*` stands for any word and the id of the run's workflow
/// may be left out.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct StepNames<'a>(pub &'a [String]);

impl<'a> StepNames<'a> {
    /// Wraps a list of names.
    pub fn new(names: &'a [String]) -> Self {
        Self(names)
    }

    /// Validates the names and returns the problems. `also` is a further check for each well-formed name.
    pub fn check(self, also: impl Fn(&str) -> Result<(), String>) -> Vec<Finding> {
        let finding = |path: String, message| Finding { path, message };
        let (most, bytes) = (limits::FOLLOWED_STEPS, limits::FOLLOWED_STEP_BYTES);
        if self.0.len() > most {
            let problem = format!("has more than {most} steps; name a step around them");
            return vec![finding("steps".to_owned(), problem)];
        }
        let wrong = self.0.iter().enumerate().filter_map(|(index, name)| {
            let problem = match name.len() > bytes || name.split('.').any(str::is_empty) {
                true => format!(
                    "must be the address of a step, such as reply or page.*.draft, of at most {bytes} bytes"
                ),
                false => also(name).err()?,
            };
            Some(finding(format!("steps[{index}]"), problem))
        });
        wrong.collect()
    }

    /// The first name that matches the step with this address, or a step around it.
    pub fn around(self, run: &Run, address: &str) -> Option<&'a str> {
        let mut names = self.0.iter().map(String::as_str);
        names.find(|name| spellings(run, address).any(|address| is_inside(address, name)))
    }

    /// Whether a name matches this step itself, and not just a step around it. The call of a workflow's function may be
    /// named without its number, so `reply` matches `reply.2`.
    pub(super) fn name_exactly(self, run: &Run, step: StepIndex, address: &str) -> bool {
        let words = |text: &str| text.split(['.', ':']).count();
        let is_exact = |name: &str, address: &str| {
            // A `*` at the end is taken as the number. If a number could still follow, `*` would match every call of a
            // function.
            let lacks_number = run.recorded_call(step).is_some() && !name.ends_with('*');
            is_inside(address, name) && words(address) <= words(name) + usize::from(lacks_number)
        };
        let mut names = self.0.iter();
        names.any(|name| spellings(run, address).any(|address| is_exact(name, address)))
    }
}

impl Run {
    /// The id of its plan's only step, if that is a workflow.
    pub fn only_workflow(&self) -> Option<&str> {
        match self.plan.as_ref()?.root.steps.as_slice() {
            [only] if self.executor(StepIndex(0)).keeps_a_record() => Some(only.id.as_str()),
            _ => None,
        }
    }

    /// Whether the step is an undo, or inside of one.
    pub fn is_in_undo(&self, step: StepIndex) -> bool {
        let graph = &self.facts.graph;
        let mut parts =
            (self.outward_steps(step)).filter_map(|step| graph.part(graph.part_of(step)));
        parts.any(|part| part.undoes.is_some())
    }
}

/// An address with and without the id of the run's workflow.
fn spellings<'a>(run: &Run, address: &'a str) -> impl Iterator<Item = &'a str> + use<'a> {
    let short = (run.only_workflow()).and_then(|id| address.strip_prefix(id)?.strip_prefix('.'));
    short.into_iter().chain([address])
}

/// Whether an address is that of the step `outer` or of one inside of it. A `*` in `outer` stands for any word.
fn is_inside(address: &str, outer: &str) -> bool {
    let mut words = address.split(['.', ':']);
    let mut wanted = outer.split(['.', ':']);
    wanted.all(|wanted| {
        words
            .next()
            .is_some_and(|word| wanted == "*" || wanted == word)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_covers_whole_words_of_an_address() {
        for (address, outer, wanted) in [
            ("reply", "reply", true),
            ("reply.1", "reply", true),
            ("chat:code", "chat", true),
            ("page.3.draft", "page.*.draft", true),
            ("page.3.check", "page.*.draft", false),
            ("reply_notes", "reply", false),
            ("reply", "reply.1", false),
            ("notes.reply", "reply", false),
        ] {
            assert_eq!(is_inside(address, outer), wanted, "{address} {outer}");
        }
    }
}
