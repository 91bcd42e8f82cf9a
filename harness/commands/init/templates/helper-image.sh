#!/bin/sh
# Builds the image of the containers that drop packets in a broker's network namespace:  helper-image.sh docker|podman
set -eu
engine=${1:?name the program: docker or podman}
image=localhost/highwater-helper:1
if $engine image inspect $image > /dev/null 2>&1; then exit; fi

printf '%s\n' 'FROM debian:bookworm-slim' \
  'RUN apt-get update && apt-get install --yes --no-install-recommends nftables iptables && rm -rf /var/lib/apt/lists' |
  $engine build --tag $image - && exit

echo "cannot build $image on Debian's image; using the programs of this machine instead" >&2
PATH=$PATH:/usr/sbin:/sbin
root=$(mktemp -d)
trap 'rm -r "$root"' EXIT
mkdir "$root/bin"
for name in nft sh cut getent grep sed sort tr; do
  program=$(command -v $name) || { echo "this machine has no $name; install it (Linux only), or correct the error above" >&2; exit 3; }
  cp -L "$program" "$root/bin/"
  ldd "$program" | grep -o '/[^ ]*' | xargs -r cp -L --parents -t "$root"
done
# Without it, the loader searches only its default directories.
[ ! -f /etc/ld.so.cache ] || cp --parents /etc/ld.so.cache "$root"
tar -C "$root" -c . | $engine import --change 'ENV PATH=/bin' - $image
