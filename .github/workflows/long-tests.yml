# All long tests, each night (docs/testing.md).
name: long tests

on:
  schedule:
    - cron: "23 0 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long-tests:
    uses: ./.github/workflows/ci.yml
    with:
      arguments: --long

  # A search, not a test: its seeds are new each night, so a release does not wait for it.
  simulation:
    runs-on: ubuntu-24.04
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v5
      - run: |
          first=$(($(date +%s) * 1000))
          cargo run --release --locked -- sim --seeds "$first..$((first + 10000000))" --budget 1h
      - uses: actions/upload-artifact@v6
        if: failure()
        with:
          name: schedules
          path: store/sim
