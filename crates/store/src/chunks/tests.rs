//! What plans cost for values that keep changing.

use std::collections::HashSet;

use super::{Seen, name_of, plan_after};
use crate::conformance::sample_chat;

/// The bytes of all recipes and chunks, in multiples of the text, if each turn has the values with these messages.
fn cost<const N: usize>(values: impl Fn(u64) -> [Vec<u64>; N]) -> usize {
    let (seen, mut chunks, mut bytes) = (Seen::default(), HashSet::new(), 0);
    let messages = Vec::from_iter((0..200).map(|number| sample_chat([number]).value));
    for numbers in (1..=100).flat_map(values) {
        let text = String::from_iter(
            numbers
                .iter()
                .map(|number| messages[*number as usize].as_str()),
        );
        let (parts, mut end) = (seen.plan(text.as_bytes()), 0);
        for part in parts.iter().flatten() {
            assert_eq!(
                std::mem::replace(&mut end, part.range.end),
                part.range.start
            );
            let own = text[part.range.clone()].as_bytes();
            let is_new = part.chunk.is_none_or(|name| chunks.insert(name));
            assert!(!is_new || part.chunk.is_none_or(|name| name == name_of(own)));
            bytes += 37 + if is_new { own.len() } else { 0 };
        }
        assert!(parts.is_none() || end == text.len());
        bytes += text.len() - end;
    }
    bytes / 100_000
}

/// Whole values would take 50 times the text.
#[test]
fn a_value_takes_a_few_times_its_text_wherever_it_grows() {
    let costs = [
        cost(|turn| [Vec::from_iter(0..turn)]),
        cost(|turn| [Vec::from_iter((0..turn).rev())]),
        cost(|turn| {
            [Vec::from_iter(
                (0..turn / 2).chain(100..100 + turn.div_ceil(2)),
            )]
        }),
        cost(|turn| [Vec::from_iter(turn..turn + 50)]),
    ];
    assert!(
        costs[0] < 6 && costs.iter().all(|cost| *cost < 10),
        "{costs:?}"
    );
}

#[test]
fn two_values_of_a_turn_with_the_same_new_end_make_no_large_chunk_of_it() {
    let cost = cost(|turn| [198, 199].map(|head| [head].into_iter().chain(0..turn).collect()));
    assert!(cost < 10, "{cost}");
}

#[test]
fn many_values_of_a_turn_make_no_large_chunk_of_their_end() {
    let (seen, mut chunks, mut bytes) = (Seen::default(), HashSet::new(), 0);
    for turn in 430..436 {
        let history = sample_chat(0..turn).value;
        for call in 0..9 {
            let text = format!("{call}{}", history.as_str());
            for part in seen.plan(text.as_bytes()).into_iter().flatten() {
                let is_new = part.chunk.is_none_or(|name| chunks.insert(name));
                bytes += if is_new && turn > 431 {
                    part.range.len()
                } else {
                    0
                };
            }
        }
    }
    assert!(bytes / 4 < 45_000, "{} bytes a turn", bytes / 4);
}

#[test]
fn a_value_that_shares_little_is_stored_whole() {
    let [old, other, similar] = [0..40, 36..80, 0..41].map(|numbers| sample_chat(numbers).value);
    let plan = |new: &str| plan_after(old.as_str().as_bytes(), new.as_bytes());
    assert!(plan(other.as_str()).is_none() && plan("").is_none());
    assert!(plan(similar.as_str()).is_some());
    assert_eq!(Seen::default().plan(&vec![b'x'; 100_000]), None);
}
