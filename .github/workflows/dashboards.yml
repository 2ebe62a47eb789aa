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
      - uses: actions/checkout@11d5960a326750d5838078e36cf38b85af677262 # v4.4.0
        with:
          # The outages run replicas of the newest release, which is built from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@40f1582b2485089dde7abd97c1529aa768e1baff # v5.6.0
        with:
          go-version: stable
          cache: false
      - uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
        with:
          init-shell: none
      - name: Install Rust
        run: rustup default 1.95
      - name: Check the dashboards and alerts
        # Installing the system packages needs root.
        run: sudo -E env "PATH=$PATH" make dashboards SCALE=soak
