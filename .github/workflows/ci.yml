# Runs .ci/run on each change. long-tests.yml and release.yml call this workflow too.
name: ci

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      arguments:
        description: Options of .ci/run
        type: string
        default: ""

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.arguments && 360 || 90 }}
    container:
      # The tests need root and Debian's packages. They create namespaces, control groups, loop devices and containers,
      # whose files cannot be on an overlay file system.
      image: rust:1.100-bookworm
      options: --privileged --init --cgroupns host
      volumes: ["/dev:/dev", "/lib/modules:/lib/modules:ro", "/tmp", "/var/lib/containers"]
    steps:
      - uses: actions/checkout@v5
      # It fetches Go, Java, Node.js, Python, Kubernetes, mdBook, lychee and cargo-deny.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: git config --global --add safe.directory "$PWD" && rustup component add clippy rustfmt
      - run: .ci/run ${{ inputs.arguments }}
      - uses: actions/upload-artifact@v6
        if: ${{ !cancelled() }}
        with:
          name: tests${{ inputs.arguments }}
          path: target/tests
