//! The router, which is the crate `crane-router`, with the names that its types had in the first release.

pub use crane_router::*;
pub use crane_router::{
    ClusterView as Field, ListedRun as Item, Peer as Neighbor, RunPage as Merged,
    StreamItem as Heard,
};
