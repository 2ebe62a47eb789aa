# Checks the dashboards and alerts on real replicas. This is too slow for every pull request.
name: Dashboards

on:
  schedule:
    - cron: "43 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  dashboards:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The outages run replicas of the newest release, which is built from the history.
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
        run: rustup default 1.100
      - name: Check the dashboards and alerts
        # Installing the system packages needs root.
        run: sudo -E env "PATH=$PATH" make dashboards SCALE=soak
