//! The partial views of a run that can be requested in place of the whole run. The node that reads the run renders
//! them, so only the view crosses the network.

use crane_core::run::view::{DrawingOptions, EventWindow, Search};
use serde::{Deserialize, Serialize};

/// A view of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Inspection {
    /// All its steps, without payloads.
    Outline,
    /// The step with this address, and its attempts.
    Step(String),
    /// Its graph.
    Graph(DrawingOptions),
    /// Some of its events.
    Events(EventWindow),
    /// Its summary if it matches, otherwise no bytes.
    Match(Search),
}
