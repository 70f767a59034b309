//! The client of the API, which is the crate `crane-client`, with the names that its types had in the first release.

pub use crane_api_types::{
    NewRun as Message, Ready as Readiness, Run as RemoteRun, RunSummary as Head,
};
pub use crane_client::Page as Listing;
pub use crane_client::*;
