//! Checks the transition table and the guard of effects against a model of a bank, over every order of events.
//!
//! One claim is to be paid. The bank may lose any request or answer, and may carry a request out long after its caller
//! has given up. The function tries again whenever it lacks a result, a deployment renames it, and an operator cancels,
//! retries, forks, undoes and answers at any time.
//!
//! Calls change only through [`EffectState::after`], and begin only as [`may_begin`] rules.

use std::mem::{Discriminant, discriminant};

use stateright::{Checker, Model, Property};
use strum::VariantArray;

use crate::run::effects::transitions::Change;
use crate::run::{Awaiting, Doubted, Earlier, EffectState, Occasion, Ruling, Safeguard, may_begin};

use EffectState::{Done, InDoubt, NotDone, Running};

/// A third call shows what a second cannot: that a call can be joined twice.
const CALLS: usize = 3;

const PAID_ONCE: &str = "a second payment has an excuse";
const REFUNDS_ARE_OWED: &str = "a refund of what was not paid has an excuse";
const REFUNDS_ARE_NOTICED: &str = "a run that goes on as paid after a refund has an excuse";
const DOUBTS_ARE_KNOWN: &str = "a call that is not in doubt agrees with the bank";

/// What the bank knows of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Request {
    OnItsWay,
    Paid,
    /// It was declined or lost, and can never be paid.
    Gone,
}

/// What the function has done about a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Caller {
    Waits,
    Dropped,
    /// It dropped the call, which then completed, more than an hour ago.
    DroppedLongAgo,
    /// It has moved on without a drop, as with `Promise.race`.
    Left,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Call {
    state: EffectState,
    request: Request,
    caller: Caller,
    /// Whether a wrong answer has settled it, or a person has had it undone without knowing its outcome.
    is_misjudged: bool,
    /// Whether it has begun on a person's order, or with a warning in a case that the manual names.
    is_excused: bool,
    refunds: u8,
    /// Whether its undo has got no answer.
    is_undo_in_doubt: bool,
    /// Whether a retry has gone on with its result.
    is_relied_on: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    calls: Vec<Call>,
    has_ended: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Bank(usize, Request),
    Change(usize, Change),
    Caller(usize, Caller),
    /// A new call is about to pay the claim. A person gives the order if the guard asks for one.
    Repeat(Occasion),
    /// An undo gets no answer, and has made this many refunds.
    LoseUndo(usize, u8),
    AfterUndoInDoubt(usize, Occasion),
    /// The run is cancelled or times out, which cuts its calls off.
    End,
}

struct Bank {
    safeguard: Safeguard,
    /// The kind of occasion on which the guard is switched off.
    without: Option<Discriminant<Occasion>>,
}

impl Bank {
    fn ruling(&self, occasion: Occasion, call: &Call) -> Ruling {
        let earlier = Earlier {
            state: call.state,
            safeguard: self.safeguard,
        };
        match self.without == Some(discriminant(&occasion)) {
            true => Ruling::Begin,
            false => may_begin(occasion, earlier),
        }
    }

    fn may_undo(&self, world: &World, call: &Call) -> bool {
        world.has_ended
            && !call.is_undo_in_doubt
            && self.ruling(Occasion::Undo, call) == Ruling::Begin
    }

    /// The call after its undo in doubt is made again, or a retry goes on without it.
    fn after_undo_in_doubt(&self, mut call: Call, occasion: Occasion) -> Call {
        let state = InDoubt(Doubted::Raised);
        let ruling = self.ruling(occasion, &Call { state, ..call });
        call.is_excused |= matches!(ruling, Ruling::Ask | Ruling::Warn);
        call.is_undo_in_doubt = false;
        match occasion {
            Occasion::UndoAgain { .. } => {
                (call.state, call.refunds) = (EffectState::Undone, call.refunds + 1)
            }
            _ => call.is_relied_on = true,
        }
        call
    }

    /// The call after a change, if the table and the bank allow that.
    fn changed(&self, world: &World, mut call: Call, change: Change) -> Option<Call> {
        let reconciles = self.safeguard == Safeguard::Reconcile;
        let is_possible = match change {
            Change::Return => call.request == Request::Paid,
            Change::Contradict => call.request == Request::Paid && call.is_misjudged,
            Change::Decline => call.request == Request::Gone,
            Change::Doubt => reconciles,
            Change::Raise | Change::CutOff => !reconciles,
            Change::SettleAsDone | Change::SettleAsNotDone => true,
            Change::TryAgain => matches!(call.caller, Caller::Waits | Caller::Left),
            Change::Undo => self.may_undo(world, &call),
            // The model makes a new call for each of these.
            Change::Begin
            | Change::Reopen
            | Change::Refuse
            | Change::Relapse
            | Change::UndoReopened
            | Change::Inherit
            | Change::InheritError => false,
        };
        call.state = call.state.after(change).filter(|_| is_possible)?;
        match change {
            Change::SettleAsDone => call.is_misjudged |= call.request != Request::Paid,
            Change::SettleAsNotDone => call.is_misjudged |= call.request != Request::Gone,
            Change::TryAgain if call.request == Request::Gone => call.request = Request::OnItsWay,
            // After a wrong answer, this would be a second payment that needs no further excuse.
            Change::TryAgain => return None,
            Change::Undo => call.refunds += 1,
            _ => {}
        }
        Some(call)
    }

    /// The occasions on which somebody would pay the claim now.
    fn occasions(&self, world: &World) -> Vec<Occasion> {
        let has_result = |call: &Call| call.state == Done && call.caller == Caller::Waits;
        let is_pending = |call: &Call| {
            call.caller == Caller::Waits && matches!(call.state, Running | InDoubt(Doubted::Open))
        };
        let mut occasions = vec![Occasion::Renamed];
        for is_guarded in [false, true] {
            occasions.extend([false, true].map(|is_in_child| fork(is_guarded, is_in_child)));
            if world.has_ended {
                occasions.extend([
                    Occasion::Retry { is_guarded },
                    Occasion::Restart { is_guarded },
                ]);
            }
        }
        if world.has_ended {
            occasions.push(Occasion::EqualCallAround);
            // After a payment that is known, a later turn that pays again wants to.
            let is_known = world.calls.iter().any(|call| call.state == Done);
            occasions.extend(is_known.then_some(Occasion::ResultLost));
            occasions.extend(
                (self.safeguard == Safeguard::Reconcile && !is_known)
                    .then_some(Occasion::LaterTurn),
            );
        } else if !world
            .calls
            .iter()
            .any(|call| has_result(call) || is_pending(call))
        {
            occasions.push(Occasion::SameTarget);
        }
        occasions
    }

    /// The ruling on a new call that follows from one earlier call. A function's call passes two guards.
    fn ruling_on_repeat(&self, occasion: Occasion, call: &Call) -> Ruling {
        let awaiting = match call.caller {
            Caller::Waits | Caller::Left => Awaiting::Unclear,
            Caller::Dropped => Awaiting::Dropped,
            Caller::DroppedLongAgo => Awaiting::Lapsed,
        };
        match (occasion, self.ruling(occasion, call)) {
            (Occasion::SameTarget, Ruling::Begin) => {
                self.ruling(Occasion::EqualCall(awaiting), call)
            }
            (_, ruling) => ruling,
        }
    }

    /// Whether the manual says that a warning is all that keeps this call from being repeated.
    fn only_warns(&self, occasion: Occasion, call: &Call) -> bool {
        let is_out_of_sight = matches!(call.caller, Caller::Left | Caller::DroppedLongAgo);
        let is_unprotected =
            call.state == InDoubt(Doubted::Raised) || occasion == Occasion::EqualCallAround;
        let passes_guard = match occasion {
            Occasion::Fork {
                is_guarded: false, ..
            } => true,
            Occasion::Fork { is_in_child, .. } => {
                self.safeguard == Safeguard::AtMostOnce
                    && (call.state == Running || is_in_child && call.state.is_in_doubt())
            }
            _ => false,
        };
        passes_guard
            || occasion == Occasion::SameTarget && is_out_of_sight
            || self.safeguard == Safeguard::AtMostOnce && is_unprotected
    }

    fn repeat(&self, mut world: World, occasion: Occasion) -> Option<World> {
        let rulings = Vec::from_iter(
            world
                .calls
                .iter()
                .map(|it| self.ruling_on_repeat(occasion, it)),
        );
        let is_ordered = rulings.contains(&Ruling::Ask);
        if let Some(joined) = rulings
            .iter()
            .position(|it| *it == Ruling::Join)
            .filter(|_| !is_ordered)
        {
            world.calls[joined].caller = Caller::Waits;
            return Some(world);
        }
        let is_kept_back = rulings.contains(&Ruling::Wait) || rulings.contains(&Ruling::Raise);
        if is_kept_back || world.calls.len() == CALLS {
            return None;
        }
        let is_warned = |(call, ruling): (&Call, &Ruling)| {
            *ruling == Ruling::Warn && self.only_warns(occasion, call)
        };
        // The function that has left a call cannot be told from one that wants a second, once the first is done.
        let has_moved_on = |call: &Call| call.caller == Caller::Left && call.state == Done;
        let is_excused = is_ordered
            || world.calls.iter().zip(&rulings).any(is_warned)
            || occasion == Occasion::SameTarget && world.calls.iter().any(has_moved_on);
        world.calls.push(Call {
            is_excused,
            ..Call::BEGUN
        });
        world.has_ended = false;
        Some(world)
    }
}

/// A running call of the model always has an attempt.
fn fork(is_guarded: bool, is_in_child: bool) -> Occasion {
    Occasion::Fork {
        is_guarded,
        is_in_child,
        has_attempt: true,
    }
}

impl Call {
    const BEGUN: Self = Self {
        state: Running,
        request: Request::OnItsWay,
        caller: Caller::Waits,
        is_misjudged: false,
        is_excused: false,
        refunds: 0,
        is_undo_in_doubt: false,
        is_relied_on: false,
    };
}

impl World {
    fn has_excuse(&self) -> bool {
        self.calls.iter().any(|it| it.is_excused || it.is_misjudged)
    }
}

impl Model for Bank {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let calls = vec![Call::BEGUN];
        vec![World {
            calls,
            has_ended: false,
        }]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        // Whatever follows has its excuse too.
        if world.has_excuse() {
            return;
        }
        for (n, call) in world.calls.iter().enumerate() {
            if call.request == Request::OnItsWay {
                actions.extend([Request::Paid, Request::Gone].map(|it| Action::Bank(n, it)));
            }
            actions.extend(Change::VARIANTS.iter().map(|it| Action::Change(n, *it)));
            if call.state == Done && self.may_undo(world, call) && !call.is_relied_on {
                actions.extend([0, 1].map(|refunds| Action::LoseUndo(n, refunds)));
            }
            for is_guarded in [false, true].into_iter().filter(|_| call.is_undo_in_doubt) {
                let occasions = [
                    Occasion::UndoAgain { is_guarded },
                    Occasion::RetryAfterUndo { is_guarded },
                ];
                actions.extend(occasions.map(|it| Action::AfterUndoInDoubt(n, it)));
            }
            match (call.caller, call.state) {
                (Caller::Waits, Running | InDoubt(Doubted::Open)) => {
                    actions.extend([Caller::Dropped, Caller::Left].map(|it| Action::Caller(n, it)));
                }
                (Caller::Dropped, Done) => actions.push(Action::Caller(n, Caller::DroppedLongAgo)),
                _ => {}
            }
        }
        actions.extend(self.occasions(world).into_iter().map(Action::Repeat));
        actions.extend((!world.has_ended).then_some(Action::End));
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut next = world.clone();
        match action {
            Action::Bank(n, request) => next.calls[n].request = request,
            Action::Change(n, change) => {
                next.calls[n] = self.changed(world, world.calls[n], change)?
            }
            Action::Caller(n, caller) => next.calls[n].caller = caller,
            Action::Repeat(occasion) => return self.repeat(next, occasion),
            Action::LoseUndo(n, refunds) => {
                next.calls[n].refunds += refunds;
                next.calls[n].is_undo_in_doubt = true;
            }
            Action::AfterUndoInDoubt(n, occasion) => {
                next.calls[n] = self.after_undo_in_doubt(world.calls[n], occasion)
            }
            Action::End => {
                next.has_ended = true;
                for call in &mut next.calls {
                    call.state = call.state.after(Change::CutOff).unwrap_or(call.state);
                }
            }
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(PAID_ONCE, |_, world: &World| {
                let stands = |call: &&Call| call.request == Request::Paid && call.refunds == 0;
                world.calls.iter().filter(stands).count() <= 1 || world.has_excuse()
            }),
            // Without `reconcile`, a call that got no answer is undone on the chance that it has paid.
            Property::always(REFUNDS_ARE_OWED, |bank: &Self, world: &World| {
                let is_owed = |call: &Call| call.refunds <= u8::from(call.request == Request::Paid);
                world.calls.iter().all(is_owed)
                    || world.has_excuse()
                    || bank.safeguard != Safeguard::Reconcile
            }),
            Property::always(REFUNDS_ARE_NOTICED, |_, world: &World| {
                let is_misled =
                    |call: &Call| call.is_relied_on && call.state == Done && call.refunds > 0;
                !world.calls.iter().any(is_misled) || world.has_excuse()
            }),
            Property::always(DOUBTS_ARE_KNOWN, |_, world: &World| {
                world.calls.iter().all(|call| match call.state {
                    Done => call.request == Request::Paid || call.is_misjudged,
                    NotDone => call.request == Request::Gone || call.is_misjudged,
                    _ => true,
                })
            }),
        ]
    }
}

/// The properties that do not hold, each with its shortest counterexample.
fn faults(safeguard: Safeguard, without: Option<Occasion>) -> Vec<(&'static str, Vec<Action>)> {
    let without = without.as_ref().map(discriminant);
    let checker = Bank { safeguard, without }.checker().spawn_bfs().join();
    assert!(checker.unique_state_count() > 100);
    let found = checker.discoveries().into_iter();
    found
        .map(|(name, path)| (name, path.into_actions()))
        .collect()
}

#[test]
fn the_bank_pays_once_and_refunds_only_what_it_has_paid() {
    assert_eq!(faults(Safeguard::Reconcile, None), []);
    assert_eq!(faults(Safeguard::AtMostOnce, None), []);
}

#[test]
fn the_bank_suffers_without_any_one_guard() {
    use Safeguard::{AtMostOnce, Reconcile};

    for (safeguard, occasion, broken) in [
        (AtMostOnce, Occasion::SameTarget, PAID_ONCE),
        (Reconcile, Occasion::EqualCall(Awaiting::Dropped), PAID_ONCE),
        (Reconcile, Occasion::Renamed, PAID_ONCE),
        (Reconcile, Occasion::EqualCallAround, PAID_ONCE),
        (Reconcile, Occasion::LaterTurn, PAID_ONCE),
        (Reconcile, Occasion::Retry { is_guarded: false }, PAID_ONCE),
        (
            Reconcile,
            Occasion::Restart { is_guarded: false },
            PAID_ONCE,
        ),
        (Reconcile, Occasion::ResultLost, PAID_ONCE),
        (Reconcile, fork(true, false), PAID_ONCE),
        (Reconcile, Occasion::Undo, REFUNDS_ARE_OWED),
        (
            Reconcile,
            Occasion::UndoAgain { is_guarded: false },
            REFUNDS_ARE_OWED,
        ),
        (
            Reconcile,
            Occasion::RetryAfterUndo { is_guarded: false },
            REFUNDS_ARE_NOTICED,
        ),
    ] {
        let found = faults(safeguard, Some(occasion));
        assert!(
            found.iter().any(|(name, _)| *name == broken),
            "{occasion:?}: {found:?}"
        );
    }
}
