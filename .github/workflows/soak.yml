# Runs the tests and cluster cases that CI leaves out.
name: Soak

on:
  schedule:
    - cron: "29 1 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  soak:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          # A hosted runner ends a job after six hours, so this one keeps CI's rounds and durations.
          - name: tests
            arguments: soak SOAK=short
          - name: cluster
            arguments: e2e SCALE=soak
    runs-on: ubuntu-24.04
    timeout-minutes: 360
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
      - name: Install the prerequisites
        run: sudo -E env "PATH=$PATH" SCALE=soak scripts/setup
      - name: Run the soak
        # Network namespaces, cgroups and the cluster need root.
        run: sudo -E env "PATH=$PATH" make ${{ matrix.arguments }}
