# The tag vVERSION drafts a release with the files of `cargo xtask dist` (docs/CONTRIBUTING.md).
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  advisories:
    uses: ./.github/workflows/advisories.yml

  tests:
    uses: ./.github/workflows/ci.yml

  long-tests:
    uses: ./.github/workflows/ci.yml
    with:
      arguments: --long

  dist:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v5
      # It fetches mdBook and lychee.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Check that the tag names the version
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - name: Build with the declared Rust version and the C library of Debian 12
        run: |
          rust=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup default "$rust"
          docker run --rm --user "$(id -u)" --volume "$PWD:/src" --workdir /src \
            "rust:$rust-bookworm" cargo build --release --locked
      - run: cargo xtask dist --binary target/release/highwater --engine docker
      - run: docker run --rm "highwater:${GITHUB_REF_NAME#v}" run smoke
      - uses: actions/upload-artifact@v6
        with:
          name: dist-${{ matrix.runner }}
          path: target/dist/*.tar.gz*

  draft:
    needs: [advisories, tests, long-tests, dist]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with:
          pattern: dist-*
          path: dist
          merge-multiple: true
      - name: Draft the release, with its section of the changelog
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          awk -v version="${GITHUB_REF_NAME#v}" '/^## / { inside = $2 == version; next } inside' \
            docs/CHANGELOG.md > notes.md
          test -s notes.md
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file notes.md dist/*
