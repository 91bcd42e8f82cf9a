#!/usr/bin/env bash
# Tests the README's first lines: builds and runs highwater in a minimal Debian with only Rust and build-essential.
#   harness/dev/scripts/bare-machine.sh [DIRECTORY]     needs root, mmdebstrap, and this machine's cargo home
#
# The Rust toolchain is copied from this machine, because Debian's is too old. All native libraries (librdkafka, zstd, zlib) must be
# built from their crates. The directory is deleted at the end.
set -euo pipefail
here=$(cd "$(dirname "$0")/../../.." && pwd)
root=${1:-$(mktemp -d /tmp/highwater-bare.XXXXXX)}
rustup=${RUSTUP_HOME:-$HOME/.rustup} cargo=${CARGO_HOME:-$HOME/.cargo}
cleanup() {
  for m in proc dev; do mountpoint -q "$root/$m" && umount -l "$root/$m"; done
  rm -rf --one-file-system "$root"
}
trap cleanup EXIT
mmdebstrap --variant=minbase --include=build-essential,ca-certificates bookworm "$root" >/dev/null
mkdir -p "$root/rust" "$root/src"
cp -a "$rustup" "$root/rust/rustup"
mkdir -p "$root/rust/cargo"
cp -a "$cargo/bin" "$cargo/registry" "$root/rust/cargo/"
for f in config.toml; do [ -f "$cargo/$f" ] && cp "$cargo/$f" "$root/rust/cargo/"; done
git -C "$here" archive HEAD | tar -x -C "$root/src"
cp /etc/resolv.conf "$root/etc/resolv.conf"
mount -t proc proc "$root/proc"
mount --bind /dev "$root/dev"
chroot "$root" /usr/bin/env -i PATH=/rust/cargo/bin:/usr/bin:/bin HOME=/root RUSTUP_HOME=/rust/rustup \
  CARGO_HOME=/rust/cargo bash -c 'cd /src && dpkg -l | grep -cE "^ii" | sed "s/$/ packages installed/" \
    && time cargo build && ldd target/debug/highwater && time ./target/debug/highwater run smoke'
