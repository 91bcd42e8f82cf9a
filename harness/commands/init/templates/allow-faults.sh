#!/bin/sh
# Allows plans and nights to kill, stall and cut off the containers in cluster.toml. All clients of the cluster notice that.
set -eu
cd "$(dirname "$0")"
sh helper-image.sh {{ job.engine().unwrap_or_default() }}
for file in cluster.toml nightly.sh; do
  sed -e 's/^#faults //' -e 's/^#splits //' $file > $file.new
  mv $file.new $file
done
echo "cluster.toml allows kills, stalls and splits"
