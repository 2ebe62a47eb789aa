name: CI

on:
  push:
    branches: [main]
  pull_request:
  # The release waits for these jobs.
  workflow_call:
  # New advisories and versions of Rust appear without a change here.
  schedule:
    - cron: "17 5 * * 1"

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  # This gives a pull request its first answer. On `main`, it fills the cache that pull requests read.
  quick:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # `make check` compiles the examples of the last release.
          fetch-depth: 0
          persist-credentials: false
      - name: Install Rust
        run: rustup default 1.100 && rustup component add clippy rustfmt
      - name: Install Redis and ShellCheck
        run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends redis-server shellcheck
      # The tests of the charts build Helm with it.
      - uses: actions/setup-go@d8cbb8045d7f43706b9177cceb36c1f91a6644d5 # v7.1.0
        with:
          go-version: "1.27"
          cache: false
      - uses: mamba-org/setup-micromamba@f457c30a868e4760d3a6fcea5f25dc655b8edf39 # v3.2.1
        with:
          init-shell: none
      - name: Install Python, Node.js, Java and GCC
        run: .ci/languages "$RUNNER_TEMP/languages" >>"$GITHUB_PATH"
      - uses: actions/cache@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
        with:
          path: |
            ~/.cargo/registry
            ~/.cache/redleader/dependencies
            ~/.cache/redleader/kube
          key: quick-rust-1.100-${{ hashFiles('Cargo.lock', '.cargo/config.toml', 'scripts/e2e/setup') }}
      - name: Run the checks, the everyday tests and the tests of the charts
        run: |
          cargo fetch --locked
          .ci/dependencies restore
          make check test
          scripts/test charts
          .ci/dependencies save

  test:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The compatibility tests build the last release from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@d8cbb8045d7f43706b9177cceb36c1f91a6644d5 # v7.1.0
        with:
          go-version: "1.27"
          cache: false
      - uses: mamba-org/setup-micromamba@f457c30a868e4760d3a6fcea5f25dc655b8edf39 # v3.2.1
        with:
          init-shell: none
      - name: Install Python, Node.js, Java and GCC
        run: .ci/languages "$RUNNER_TEMP/languages" >>"$GITHUB_PATH"
      - name: Install Rust
        run: rustup default 1.100 && rustup component add clippy rustfmt
      - name: Run all tests
        # Network namespaces, cgroups and the cluster need root.
        run: sudo -E env "PATH=$PATH" .ci/run

  # Two cores cannot fit this into the idle time of the tests.
  mutants:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install Rust
        run: rustup default 1.100
      - name: Check that the simulator detects every mutant
        run: make mutants

  # The README promises its two commands on every later version of Rust.
  stable:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install Rust
        run: rustup update --no-self-update stable && rustup default stable
      - name: Install Redis
        run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends redis-server
      - name: Run the demo and the everyday tests
        # With CI set, `make test` compiles with clippy, whose new lints do not concern a user.
        run: env --unset=CI make demo test

  # Advisories, licences, bans and sources. The action has a binary, which .ci/run would have to compile.
  dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: EmbarkStudios/cargo-deny-action@bb119f768ea239e765aeaef5769558d4f21213aa # v2.1.5
        with:
          command: check
