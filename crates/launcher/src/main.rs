//! The program `crane`, from the build of the tests: `cargo run --example crane -- run examples/order.yaml`.
//!
//! A plain `cargo run` selects other features of the dependencies than `cargo test` does, so the two would each compile
//! everything. An example has the features of the tests. In a package of its own, it does not wait for their libraries.

#[path = "../../../src/main.rs"]
mod program;

fn main() -> std::process::ExitCode {
    program::main()
}
