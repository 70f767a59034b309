//! A fork makes the same calls with child runs as without.

use proptest::prelude::*;

use super::*;
use crate::payload::PayloadHash;

/// `log` has the same input for all items, and `fetch` reads only a part of its item.
fn research(pages: &[&str], child_runs: &Value) -> Value {
    json!({"input": {"pages": pages}, "steps": [
        {"id": "page", "for_each": "${input.pages}", "child_runs": child_runs, "max_parallel": 1, "steps": [
            call("fetch", json!({"url": "${item[0]}"})),
            call("summary", json!({"of": "${steps.fetch.output.url}", "style": "${item}"})),
            call("log", json!({})),
        ]},
        call("report", json!({"all": "${steps.page.output | length}"})),
    ]})
}

fn done(plan: &Value) -> Family {
    let mut family = Family::new(plan);
    result(family.finish(echo));
    family
}

impl Family {
    /// Forks the parent, and returns the calls of the fork, sorted. Any `log` stands for any other.
    fn calls_of_fork(&mut self, plan: &Value, from: &[&str]) -> String {
        self.fork(plan, from);
        self.calls_to_end()
    }

    fn calls_to_end(&mut self) -> String {
        self.network.clear();
        self.crash(self.root);
        let fork = self.finish(echo);
        assert_eq!(fork.run.phase, Phase::Completed, "{}", fork.error());
        assert_eq!(fork.replayed(), fork.run);
        // A call that was running in the crash is listed twice.
        let once = BTreeSet::from_iter(self.called.iter().map(String::as_str));
        let names = once
            .into_iter()
            .map(|address| match address.ends_with(".log") {
                true => "log",
                false => address,
            });
        let mut names = Vec::from_iter(names);
        names.sort_unstable();
        names.join(" ")
    }
}

#[test]
fn keeps_an_item_that_moves_to_another_slice() {
    for (before, after) in [(2, 2), (1, 1), (3, 2), (1, 3), (2, 1)] {
        let mut family = done(&research(&["a", "b", "c", "d", "e"], &json!(before)));
        let plan = research(&["x", "a", "b", "c", "d", "e"], &json!(after));
        assert_eq!(
            family.calls_of_fork(&plan, &[]),
            "log page.0.fetch page.0.summary report",
            "{before} to {after}"
        );
        let plan = research(&["e", "c", "x", "b", "a", "d"], &json!(after));
        assert_eq!(family.calls_of_fork(&plan, &[]), "", "a fork of a fork");
    }
}

#[test]
fn keeps_the_unchanged_steps_of_an_edited_item() {
    for size in [json!(false), json!(true), json!(2)] {
        let mut family = done(&research(&["a1", "b1", "c1"], &size));
        let plan = research(&["a1", "b1", "c2"], &size);
        assert_eq!(family.calls_of_fork(&plan, &[]), "page.2.summary");
    }
}

#[test]
fn from_names_the_same_steps_in_children() {
    for size in [json!(false), json!(true), json!(2)] {
        let plan = research(&["a", "b", "c"], &size);
        for (from, called) in [
            ("page.2.fetch", "page.2.fetch page.2.summary report"),
            ("page.1", "log page.1.fetch page.1.summary report"),
            ("page.log", "log log log report"),
        ] {
            assert_eq!(done(&plan).calls_of_fork(&plan, &[from]), called, "{size}");
        }
        let family = done(&plan);
        for unknown in ["page.3", "page.1.fetc", "page.fetc", "page.1.1.fetch"] {
            assert_eq!(family.parent().run.steps_named(unknown, None), None);
        }
    }
}

#[test]
fn from_finds_an_item_that_an_earlier_fork_has_moved() {
    for size in [json!(true), json!(2)] {
        let mut family = done(&research(&["a", "b"], &size));
        let plan = research(&["x", "a", "b"], &size);
        family.calls_of_fork(&plan, &[]);
        assert_eq!(
            family.calls_of_fork(&plan, &["page.2.summary"]),
            "page.2.summary report"
        );
    }
}

#[test]
fn from_reaches_the_children_of_a_child() {
    assert_eq!(
        done(&one_child()).calls_of_fork(&one_child(), &["sub.b"]),
        "b"
    );
    let plan = json!({
        "plans": {"research": research(&["a", "b", "c"], &json!(2))},
        "steps": [{"id": "topic", "for_each": [1, 2], "plan": "research", "child_runs": true}],
    });
    let mut family = done(&plan);
    family.calls_of_fork(&plan, &["topic.1.page.2.summary"]);
    assert_eq!(family.called, ["page.2.summary", "report"]);
    family.calls_of_fork(&plan, &["topic.report"]);
    assert_eq!(family.called, ["report", "report"]);
}

#[test]
fn previews_a_child_that_keeps_steps_as_uncertain() {
    let mut family = done(&research(&["a", "b", "c", "d"], &json!(2)));
    let source = family.runs.get_mut(&family.root).unwrap();
    let preview = source.preview(&research(&["a", "b", "d", "c", "x"], &json!(2)));
    assert_eq!(preview.kept, ["page.0"]);
    assert_eq!(preview.called, ["report", "page.1", "page.2"]);
    assert_eq!(preview.uncertain, ["report", "page.1"]);
}

#[test]
fn repeats_moved_items_whose_child_was_removed() {
    let mut family = done(&research(&["a", "b", "c"], &json!(2)));
    family.runs.remove(&family.child("page.1").id.clone());
    let plan = research(&["c", "b", "a"], &json!(2));
    assert_eq!(
        family.calls_of_fork(&plan, &[]),
        "log page.0.fetch page.0.summary"
    );
}

#[test]
fn keeps_steps_when_a_node_has_an_earlier_version() {
    let all = "log log page.0.fetch page.0.summary page.1.fetch page.1.summary";
    for (pages, size, from, called) in [
        (["a1", "b2"], 2, &[][..], "page.1.summary"),
        // That version would keep too much of these sources.
        (["a1", "b1"], 1, &[], all),
        (["a1", "b1"], 2, &["page.log"], &*format!("{all} report")),
    ] {
        let mut family = done(&research(&["a1", "b1"], &json!(2)));
        family.has_old_orders = true;
        let plan = research(&pages, &json!(size));
        assert_eq!(family.calls_of_fork(&plan, from), called);
    }
}

const PAGES: [&str; 3] = ["a", "b", "c"];

/// A slice of [`PAGES`] as earlier versions have stored it.
fn without_items(event: &mut Event, size: u32) {
    let Event::RunRemembered(step) = event else {
        return;
    };
    let Some(items) = step.items.take() else {
        return;
    };
    let item = json!(PAGES[items.first as usize]).to_string();
    let work = match size {
        1 => json!(["run", [PayloadHash::of(item.as_bytes()).to_string()]]),
        _ => json!(["slice", [], items.first / size]),
    };
    let hash = PayloadHash::of(json!(["page", work]).to_string().as_bytes());
    step.child.as_mut().unwrap().1 = u128::from_le_bytes(*hash.0.first_chunk().unwrap());
}

fn with_another_log(pages: &[&str], size: u32) -> Value {
    let mut plan = research(pages, &json!(size));
    plan["steps"][0]["steps"][2]["input"] = json!({"level": 2});
    plan
}

#[test]
fn keeps_steps_when_slices_are_stored_without_items() {
    for size in [1, 2] {
        let mut family = done(&research(&PAGES, &json!(size)));
        let plan = with_another_log(&PAGES, size);
        family.fork_stored_as(&plan, |event| without_items(event, size));
        assert_eq!(family.calls_to_end(), "log log log", "{size}");
    }
}

#[test]
fn forks_a_fork_that_has_kept_slices_without_items() {
    for (size, pages) in [(1, ["c", "a", "b"]), (2, PAGES)] {
        let mut family = done(&research(&PAGES, &json!(size)));
        let plan = research(&pages, &json!(size));
        family.fork_stored_as(&plan, |event| without_items(event, size));
        assert_eq!(family.calls_to_end(), "");
        let plan = with_another_log(&pages, size);
        assert_eq!(family.calls_of_fork(&plan, &[]), "log log log", "{size}");
    }
}

#[test]
fn keeps_a_whole_slice_unless_it_reads_the_start() {
    let reads = |what: &str| call("a", json!({"at": what}));
    let named = |name: &str| json!({"id": "a", "plan": name});
    for (step, is_kept) in [
        (reads("${item.scheduled_at}"), true),
        (named("other"), true),
        (reads("${run.scheduled_at}"), false),
        (reads("${run}"), false),
        (named("outer"), false),
    ] {
        let plan = json!({
            "plans": {
                "other": {"steps": [reads("scheduled_at")]},
                "outer": {"steps": [named("inner")]},
                "inner": {"steps": [reads("${run.scheduled_at}")]},
            },
            "steps": [
                {"id": "page", "for_each": [{"scheduled_at": 1}], "child_runs": 2, "steps": [step]},
                reads("${run.scheduled_at}"),
            ],
        });
        let mut family = done(&plan);
        family.now = family.now.after(DAY);
        family.calls_of_fork(&plan, &[]);
        let fork = family.parent();
        assert_eq!(fork.run.is_kept(fork.index("page.0")), is_kept, "{step}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "slow"]
    fn one_item_of_the_source_stands_for_one_item(
        lists in [(); 2].map(|()| prop::collection::vec(prop::sample::select(vec!["a", "b", "c", "d"]), 0..8)),
        size in 1..4_u32,
    ) {
        let fetches = |child_runs: Value| {
            let mut family = done(&research(&lists[0], &child_runs));
            family.calls_of_fork(&research(&lists[1], &child_runs), &[]).matches("fetch").count()
        };
        prop_assert_eq!(fetches(json!(size)), fetches(json!(false)));
    }
}

#[test]
fn keeps_no_child_as_a_whole_in_which_approvers_have_decided() {
    let approval = json!({"approval": "Pay?", "approvers": {"groups": ["finance"]}});
    let plan = json!({
        "plans": {"check": {"steps": [call("look", json!({})), {"id": "w", "wait": approval}]}},
        "steps": [{"id": "sub", "plan": "check", "child_runs": true}],
    });
    let mut family = Family::new(&plan);
    for calls in [vec!["look"], vec![]] {
        family.flush();
        assert_eq!(family.parent().run.status(), RunStatus::Waiting);
        let child = family.child("sub").id;
        family.turn(child, [super::super::approvers::yes_of_finance("w")]);
        assert_eq!(family.finish(echo).run.phase, Phase::Completed);
        assert_eq!(family.called, calls);
        family.fork(&plan, &[]);
    }
}
