# The most common commands. `verify` changes no file; `fix` formats the code and applies simple fixes.

.PHONY: verify fix bench soak deny

BENCH_RUNS = $(if $(filter 1,$(CRANE_BENCH_QUICK)),400,20000)
BENCH_PROFILE = $(if $(filter 1,$(CRANE_BENCH_QUICK)),release,dist)

verify:
	cargo fmt --check
	cargo clippy --workspace --all-targets -- -D warnings
	cargo test --workspace
	RUSTDOCFLAGS=-Dwarnings cargo doc --no-deps --workspace

fix:
	cargo fmt
	cargo clippy --workspace --all-targets --fix --allow-dirty --allow-staged

# Measures this machine, in about fifteen minutes (docs/performance.md explains the figures).
bench:
	cargo run --profile $(BENCH_PROFILE) -- bench --shape chain:10,diamond,fanout:100 --concurrency 256 --runs $(BENCH_RUNS)
	python3 benches/service.py
	cargo bench --bench scale
	cargo bench --bench micro

# Thirty rounds of kill -9 with a checker, and its negative control; 500 random failures of the store.
soak:
	CRANE_SOAK_ROUNDS=30 cargo test --release --test it soak -- --include-ignored --nocapture
	CRANE_FAILURE_ROUNDS=500 cargo test -p crane-store random_failures -- --include-ignored
	CRANE_CONSENSUS_SEEDS=10000 cargo test --release -p crane-consensus --lib consensus_holds -- --include-ignored

# Licenses, bans and sources of all dependencies; needs `cargo install cargo-deny --locked`.
deny:
	cargo deny check bans licenses sources
