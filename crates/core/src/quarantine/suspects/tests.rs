//! The order and pace of a line, the blame for a loss, and a model of a worker that one of its tasks keeps killing.

use super::*;

const TICK: Duration = Duration::from_millis(100);

fn suspect(losses: u32, taken_at: i64) -> Suspicion {
    let taken_at = Timestamp(taken_at);
    Suspicion { losses, taken_at }
}

fn line_of(count: usize, losses: u32) -> Line<usize> {
    let (mut line, suspicion) = (Line::default(), suspect(losses, 0));
    (0..count).for_each(|key| line.push(key, suspicion, suspicion.patience()));
    line
}

#[test]
fn patience_doubles_up_to_a_minute() {
    let seconds = [1, 2, 3, 4, 1_000].map(|losses| suspect(losses, 0).patience().as_secs());
    assert_eq!(seconds, [15, 30, 60, 60, 60]);
}

#[test]
fn the_suspect_that_began_last_goes_first() {
    let mut line = Line::default();
    for (key, taken_at) in [("a", 2), ("b", 3), ("c", 1), ("b", 3)] {
        line.push(key, suspect(1, taken_at), SUSPECT_WAIT);
    }
    let order = std::iter::from_fn(|| line.first().inspect(|_| line.pop()));
    assert_eq!(Vec::from_iter(order), ["b", "a", "c"]);
}

#[test]
fn a_line_of_any_length_is_spread_over_one_minute() {
    for count in [1, 1_000, 100_000] {
        let mut line = line_of(count, 3);
        let freed = Vec::from_iter((0..600).map(|_| line.advance(TICK).len()));
        assert_eq!(freed[..199].iter().sum::<usize>(), 0);
        assert_eq!(freed.iter().sum::<usize>(), count);
        assert!(freed.iter().all(|freed| *freed <= count / 300 + 1));
    }
}

#[test]
fn newcomers_ahead_of_a_suspect_do_not_prolong_its_wait() {
    let mut line = line_of(1, 1);
    let freed = (1..=150).flat_map(|key| {
        line.push(key, suspect(9, key as i64), SUSPECT_WAIT);
        line.advance(TICK)
    });
    assert_eq!(Vec::from_iter(freed), [0]);
}

#[test]
fn a_loss_counts_only_if_no_other_suspect_was_running() {
    let table = [
        (0, [true, true, false]),
        (1, [false, true, false]),
        (2, [false, false, false]),
    ];
    for (running, expected) in table {
        let mut company = Company::default();
        company.note(5, Timestamp(9));
        company.note(running, Timestamp(10));
        // The others were given up first.
        company.note(0, Timestamp(11));
        let roles = [Role::Clear, Role::Running, Role::Waiting];
        let blamed = roles.map(|role| company.blames(role, Timestamp(10)));
        assert_eq!(blamed, expected, "{running}");
    }
}

/// The tasks that are poisoned when `count` tasks that never end share one worker, and `killer` kills it `after` each of
/// its starts. `wait` gives the tasks that may start beside others in one tick.
fn poisoned(
    (count, killer, after): (usize, usize, Duration),
    mut wait: impl FnMut(&mut Line<usize>) -> Vec<usize>,
) -> Vec<usize> {
    let (mut line, mut now) = (Line::default(), Timestamp(0));
    let mut running = BTreeMap::from_iter((0..count).map(|task| (task, now)));
    let (mut losses, mut counted) = (vec![0; count], vec![0; count]);
    loop {
        now = now.after(TICK);
        if running
            .get(&killer)
            .is_some_and(|at| now >= at.after(after))
        {
            let mut company = Company::default();
            company.note(running.keys().filter(|it| losses[**it] > 0).count(), now);
            for (task, taken_at) in std::mem::take(&mut running) {
                let role = [Role::Clear, Role::Running][usize::from(losses[task] > 0)];
                counted[task] += u32::from(company.blames(role, now));
                losses[task] += 1;
                let suspicion = suspect(losses[task], taken_at.0);
                line.push(task, suspicion, suspicion.patience());
            }
            let is_poisoned = |task: &usize| counted[*task] >= 3 || losses[*task] >= WORKER_LOSSES;
            if is_poisoned(&killer) {
                return (0..count).filter(is_poisoned).collect();
            }
        }
        if running.is_empty() {
            running.extend(line.first().map(|task| (task, now)));
            line.pop();
        }
        running.extend(wait(&mut line).into_iter().map(|task| (task, now)));
    }
}

#[test]
fn only_the_killer_is_poisoned_among_tasks_that_never_end() {
    for (count, longest) in [(2, 15), (6, 10), (200, 3), (1_000, 1)] {
        for killer in [0, 1, count / 3, count / 2, count - 1] {
            for after in [TICK, Duration::from_secs(longest)] {
                let case = (count, killer, after);
                let found = poisoned(case, |line| line.advance(TICK));
                assert_eq!(found, [killer], "{case:?}");
            }
        }
    }
}

#[test]
fn suspects_that_all_start_after_a_minute_die_together() {
    let all_at_once = |line: &mut Line<usize>| line.advance(SUSPECT_WAIT);
    assert_eq!(poisoned((200, 100, TICK), all_at_once).len(), 200);
}
