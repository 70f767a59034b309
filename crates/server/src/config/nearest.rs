//! Finds the known name closest to a misspelled one.

/// The closest of `names`, unless more than a third of its letters differ. The sections that both share do not count.
pub(super) fn nearest<'n>(name: &str, names: impl Iterator<Item = &'n str>) -> Option<&'n str> {
    // A name that long is not a typing error, and comparing it would be slow.
    let name = (name.len() <= 100).then_some(name)?;
    let scored = names.map(|candidate| (strsim::osa_distance(name, candidate), candidate));
    let (distance, candidate) = scored.min_by_key(|(distance, _)| *distance)?;
    let shared = (name
        .split_inclusive('.')
        .zip(candidate.split_inclusive('.')))
    .take_while(|(written, known)| written == known)
    .map(|(written, _)| written.len());
    (distance * 3 <= candidate.len() - shared.sum::<usize>()).then_some(candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_a_misspelled_name_and_no_unrelated_one() {
        let names = ["api.listen", "api.tokens", "tools.http.allow_private"];
        let nearest = |name| nearest(name, names.into_iter());
        assert_eq!(nearest("api.lsten"), Some("api.listen"));
        assert_eq!(nearest("tools.http.alow_private"), Some(names[2]));
        assert_eq!(nearest("api.toknes"), Some("api.tokens"));
        assert_eq!(nearest("tools.http.deny_private"), None);
        assert_eq!(nearest("completely.different"), None);
    }
}
