//! Negative controls for the invariants about signals, drops and undos. In each, an SDK withholds one part of its protocol.

use crate::scenario::begin;
use crate::workers::Sdk;
use crate::workloads::races::{PROGRAM, bookings, carts, errands};
use crate::world::setup::Setup;

async fn deploy() {
    begin(Setup::of(1)).await;
    PROGRAM.deploy(1).await;
}

/// The waits that have lost to the timer stay open, and one of them swallows the signal.
pub(super) async fn a_lost_signal_is_found() {
    let case = carts::Case {
        sdk: Sdk::WithoutCancels,
        items: (1, 0),
        tick: 100,
        gap: || 3_000,
        cancel_after: Some(1),
    };
    deploy().await;
    case.play(0).await;
}

pub(super) async fn a_step_under_a_dropped_call_is_found() {
    let case = errands::Case {
        sdk: Sdk::WithoutDrops,
        is_child: false,
        patience: 100,
        times: (100, 1_000),
    };
    deploy().await;
    case.play(0).await;
}

pub(super) async fn an_undo_beside_its_body_is_found() {
    let case = bookings::Case {
        sdk: Sdk::WithoutHolding,
        cut: bookings::Cut::Timeout,
        time: 20_000,
        cleans_up: false,
        raises: true,
    };
    deploy().await;
    case.play(0).await;
}
