//! Random programs of transactions in two tables, which are rewound and then meet lost workers and crashes. Some calls
//! get other arguments after the rewind. With a truthful person each is booked exactly once, and no table is searched twice.

use super::*;

/// A transaction of the program.
struct Booking {
    id: String,
    table: &'static str,
    /// Its result, which another booking may have too.
    result: usize,
}

struct World {
    flow: Flow,
    dice: Dice,
    program: Vec<Booking>,
    /// The committed rows: each reference with the position of its booking.
    rows: Vec<(String, usize)>,
    searched: BTreeSet<&'static str>,
    questions: usize,
    /// Whether the SDK checks its tables when the node says so.
    checks: bool,
}

impl World {
    /// A run whose backup has some bookings, and whose lost time has made some more.
    fn new(seed: u64, checks: bool) -> Self {
        let (mut flow, mut dice) = (Flow::new(), Dice(seed));
        let (kept, lost) = (dice.below(3), dice.below(5));
        let (mut program, mut rows) = (Vec::new(), Vec::new());
        for position in 0..kept + lost + dice.below(3) {
            let id = format!("b{position}");
            if position < kept {
                flow.run_local(book(&id));
            }
            if position < kept + lost {
                let has_other_arguments = position >= kept && dice.below(3) == 0;
                let id = format!("{id}{}", if has_other_arguments { " before" } else { "" });
                rows.push((flow.reference_for(&id), position));
            }
            let (table, result) = (["t", "u"][dice.below(2)], dice.below(2));
            program.push(Booking { id, table, result });
        }
        flow.rewind([Extent::Resent, Extent::Possible, Extent::Certain][dice.below(3)]);
        let (searched, questions) = (BTreeSet::new(), 0);
        Self {
            flow,
            dice,
            program,
            rows,
            searched,
            questions,
            checks,
        }
    }

    /// Takes a booking one step further. Returns whether it has completed.
    fn advance(&mut self, position: usize) -> bool {
        let Booking { id, table, result } = &self.program[position];
        let answer = self.flow.say(json!({"calls": [book(id)]}));
        let step = self.flow.step_of(id);
        if self.flow.bench.run.was_asked_about(step) {
            self.questions += 1;
            let data = match self.rows.iter().any(|(_, own)| *own == position) {
                true => json!({"outcome": "assume", "output": result}),
                false => json!({"outcome": "repeat"}),
            };
            self.flow.rule_on(id, data);
        } else if !answer["start"].is_null() {
            let (reference, counts) = (self.flow.reference_for(id), counts_in(&answer, id));
            let has_row = self.rows.iter().any(|(own, _)| *own == reference);
            if !has_row && self.checks && counts.is_object() && counts[table] != 0 {
                let rows = self
                    .rows
                    .iter()
                    .map(|(reference, own)| (reference, &self.program[*own]));
                let rows = rows.filter(|(_, booking)| booking.table == *table);
                let rows =
                    Value::from_iter(rows.map(|(it, booking)| row(it, json!(booking.result))));
                let searches = counts[table].is_null();
                assert!(
                    !searches || self.searched.insert(table),
                    "{table} is searched again"
                );
                self.flow
                    .misses(id, table, if searches { rows } else { Value::Null });
                return false;
            }
            self.rows
                .extend((!has_row).then_some((reference, position)));
            match self.dice.below(8) {
                0 => self.flow.kill(),
                _ => self.flow.ends(id, json!({"output": result})),
            }
        }
        self.flow.bench.run.status_of(step) == Some(StepStatus::Completed)
    }

    /// Runs the program to its end, two bookings at a time. Returns whether each was made once.
    fn books_once(&mut self) -> bool {
        let mut open = Vec::from_iter(0..self.program.len());
        for _ in 0..200 {
            if open.is_empty() {
                self.flow.say(json!({"end": {}}));
                assert_eq!(self.flow.bench.run.status(), RunStatus::Completed);
                let made = BTreeSet::from_iter(self.rows.iter().map(|(_, position)| position));
                assert_eq!(made.len(), self.program.len());
                return self.rows.len() == made.len();
            }
            let next = self.dice.below(open.len().min(2));
            if self.advance(open[next]) {
                open.remove(next);
                if self.dice.below(4) == 0 {
                    self.flow.crash();
                }
            }
        }
        panic!("the run hangs:\n{}", self.flow.story());
    }
}

#[test]
fn random_rewound_programs_book_once() {
    let mut questions = 0;
    for seed in 0..100 {
        let mut world = World::new(seed, true);
        assert!(world.books_once(), "seed {seed}:\n{}", world.flow.story());
        questions += world.questions;
    }
    assert!(questions > 20, "{questions}");
}

#[test]
fn without_the_check_some_book_twice() {
    assert!((0..100).any(|seed| !World::new(seed, false).books_once()));
}
