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
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version: "1.27"
          cache: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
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
