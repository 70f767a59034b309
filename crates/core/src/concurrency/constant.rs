//! Detects a likely mistake in a concurrency key: it mentions an input without using an expression, as in `{name}`, and
//! so is the same for all runs.

/// A key that was probably meant as an expression.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConstantKey {
    /// What is wrong, with the right spelling.
    pub problem: String,
    /// Whether it is nothing but the name, which may well be meant as a constant.
    pub is_bare: bool,
}

impl ConstantKey {
    /// Finds the name of an input that is the whole key, or is marked in it as in `{name}`, `$name` or `input.name`.
    pub fn find(key: &str, is_input: impl Fn(&str) -> bool) -> Option<Self> {
        if crate::expr::is_templated(key) {
            return None;
        }
        let is_in_path = |letter: char| letter.is_alphanumeric() || "_.".contains(letter);
        let (mut right, mut rest, mut is_bare) = (String::new(), key, true);
        while let Some(start) = rest.find(is_in_path) {
            let (before, tail) = rest.split_at(start);
            let after = tail.trim_start_matches(is_in_path);
            let word = &tail[..tail.len() - after.len()];
            let path = word.strip_prefix("input.").unwrap_or(word);
            let is_marked = path != word || before.trim_end().ends_with(['{', '$']);
            rest = after;
            if (is_marked || word == key) && path.split('.').next().is_some_and(&is_input) {
                right.extend([
                    before.trim_end_matches(['{', '$', ' ']),
                    "${input.",
                    path,
                    "}",
                ]);
                rest = after.trim_start_matches(['}', ' ']);
                is_bare &= !is_marked;
            } else {
                right.extend([before, word]);
            }
        }
        right.push_str(rest);
        (right != key).then(|| Self {
            problem: format!(
                "the key {key:?} has no expression, so all runs share it; write {right:?} to use the input"
            ),
            is_bare,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spells_what_was_meant() {
        let find = |key| ConstantKey::find(key, |name| ["user", "città"].contains(&name));
        for (key, right, is_bare) in [
            ("user", "${input.user}", true),
            ("user.id", "${input.user.id}", true),
            ("{user}", "${input.user}", false),
            ("{{ input.user }}", "${input.user}", false),
            ("input.user", "${input.user}", false),
            ("a/$user→{città}/", "a/${input.user}→${input.città}/", false),
        ] {
            let is_right = |found: ConstantKey| {
                found.is_bare == is_bare && found.problem.contains(&format!("write {right:?}"))
            };
            assert!(find(key).is_some_and(is_right), "{:?}", find(key));
        }
        for key in [
            "",
            "users",
            "billing/user",
            "input.csv",
            "{other}",
            "${input.user}",
            "${'user'}",
        ] {
            assert_eq!(find(key), None);
        }
    }
}
