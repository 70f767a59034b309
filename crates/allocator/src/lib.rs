//! Makes mimalloc the allocator of the program that links this crate.
//!
//! Every allocation passes through functions that are compiled where the allocator is declared. The profile `release`
//! does not optimize the program's own crate, so the declaration stands here.

// 27 % (chains) to 60 % (diamonds) more runs a second than with the system's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
