# SCALE=ci (the default) takes minutes, and SCALE=soak takes hours.
SCALE ?= ci
export SCALE

.PHONY: help demo check charts test test-all e2e dashboards release arm64 bench profile soak sim sim-handovers mutants mutants-edit mutants-save model faults fuzz

help:
	@echo "make demo      Show an election, a handover and failovers with three local Redis nodes"
	@echo "make check     Run formatting checks, lints, unit tests and documentation tests (about a minute)"
	@echo "make test      Run the everyday tests, which need only Rust and Redis; as root, install Redis first"
	@echo "make test-all  Run all tests that need no cluster; as root, install their prerequisites first"
	@echo "make e2e       Test the image and charts on a local Kubernetes cluster (as root); CASES=chart- selects cases"
	@echo "make dashboards  Check the dashboards and alerts in Chromium on real replicas, and redraw docs/pictures"
	@echo "make soak      Run make test-all for hours, with the tests that CI leaves out"
	@echo "               SOAK=short keeps CI's rounds and durations"
	@echo "make charts    Regenerate the alert rules, dashboards, schemas and rendered manifests; needs Helm"
	@echo "make release   Build the release artifacts for amd64 and arm64 in dist/; REGISTRY=ghcr.io/owner names the image"
	@echo "               ARCHITECTURES=amd64 leaves out arm64, for a host without that Rust target"
	@echo "make arm64     Test the arm64 binary from dist/ under QEMU"
	@echo "make bench     Run the benchmarks and update benches/RESULTS.md; PART=crowd only prints one"
	@echo "make profile   Show the instructions per function for a round of extends and for /readyz"
	@echo
	@echo "make sim       Run the simulator; SECONDS=600 sets the duration, SEED=7 replays one history"
	@echo "make sim-handovers  Simulate when a leader steps down; SECONDS=1200 sets the duration, SEED=7 prints one timeline"
	@echo "make mutants   Check that the simulator detects every mutant; PLANT=NoQuarantine selects one"
	@echo "make mutants-edit  Open a copy of the sources with the mutants; make mutants-save writes tests/mutants.patch"
	@echo "make model     Run the model checker"
	@echo "make faults    Inject random faults into real processes; SEED=7 replays one schedule, BASE=7 a whole run"
	@echo "make fuzz      Run one fuzz target, such as TARGET=url (needs nightly Rust and cargo-fuzz)"
	@echo
	@echo "tests/suites.txt decides which tests a command runs; scripts/test list test-all prints their names"

# The build is faster without debug information and incremental state, and with huge pages for the compiler.
demo:
	scripts/setup --demo
	CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0 _RJEM_MALLOC_CONF=thp:always cargo run -p redleader -- demo

check:
	@scripts/test check

charts:
	@scripts/monitoring/generate.py
	@scripts/pack-charts
	@UPDATE=1 cargo test --quiet --test chart -- --include-ignored --test-threads=1 generated:: readme schema

test:
	@scripts/test test

test-all:
	@scripts/test all

# CASES holds substrings of case names. `cargo test --test e2e -- --list` lists the names.
e2e:
	@scripts/test e2e $(CASES)

dashboards:
	@scripts/dashboards

release:
	@scripts/release/make

arm64:
	@scripts/release/try-arm64

# PART is read from the environment.
bench:
	@scripts/bench

profile:
	@scripts/count-instructions --profile

soak:
	@$(MAKE) test-all mutants model SCALE=soak

# SECONDS, SEED, SEEDS, FIRST and LINES are read from the environment. Each test runs for SECONDS, so all start at once.
sim:
	@cargo test -p redleader-core --profile sim --test sim histories -- --nocapture --test-threads=16

# SECONDS, SEED and FIRST are read from the environment. Only the simulated crates are optimised, so the dependencies
# are not compiled again.
sim-handovers: OPTIMISED = redleader redleader-core test-model
sim-handovers:
	@cargo test -p redleader --lib $(OPTIMISED:%=--config=profile.dev.package.%.opt-level=2) \
		simulation::tests::seeded_histories -- --nocapture

# PLANT is read from the environment.
mutants:
	@scripts/mutants

mutants-edit mutants-save:
	@scripts/mutant-patch $(@:mutants-%=%)

model:
	@cargo test -p model-checker --profile sim -- --nocapture --test-threads=1

# BASE, SEED and SCHEDULES are read from the environment.
faults:
	@scripts/test faults

fuzz:
	@cargo +nightly fuzz run --fuzz-dir fuzz $(TARGET)
