#!/usr/bin/env bash
# Measures which lines of the broker's replication, log and coordinator code the drawn schedules of the simulation execute.
# Prints the share for each crate. target/sim-coverage/missed.txt lists the functions that no schedule has entered, and
# lines.txt has the source with the count of each line. docs/reference/simulation.md explains the functions in that list.
#   harness/dev/scripts/sim-coverage.sh [SCHEDULES]        default: 1,000; needs `rustup component add llvm-tools`
set -euo pipefail
cd "$(dirname "$0")/../../.."
schedules=${1:-1000} out=$PWD/target/sim-coverage jobs=$(nproc)
tools=$(rustc --print sysroot)/lib/rustlib/$(rustc --print host-tuple)/bin
[ -x "$tools/llvm-cov" ] || { echo 'llvm-cov is missing; run `rustup component add llvm-tools`' >&2; exit 1; }
crates=(broker/{log,replica,raft,controller,coordinators})

# With --target, build scripts and macros are not instrumented.
RUSTFLAGS='-C instrument-coverage' CARGO_PROFILE_RELEASE_OPT_LEVEL=1 \
  cargo build --release --locked --package highwater-sim --example schedules --target host-tuple --target-dir "$out"
program=$(echo "$out"/*/release/examples/schedules)
rm -f "$out"/*.profraw
for ((job = 0; job < jobs; job++)); do
  LLVM_PROFILE_FILE=$out/$job.profraw "$program" $((job * schedules / jobs)) $(((job + 1) * schedules / jobs)) &
done
wait
"$tools/llvm-profdata" merge --sparse --output "$out/merged" "$out"/*.profraw

cov() { "$tools/llvm-cov" "$1" --instr-profile "$out/merged" "$program" "${@:2}"; }
cov show "${crates[@]}" > "$out/lines.txt"
awk -F '|' -v root="$PWD/" '
  /^\/.*:$/ { file = substr($0, length(root) + 1) }
  /^ *[0-9]+\| *0\|.* fn |^ *[0-9]+\| *0\|fn / && match($3, /fn [a-z_0-9]+/) { print file ($1 + 0), substr($3, RSTART + 3, RLENGTH - 3) }
' "$out/lines.txt" > "$out/missed.txt"
for crate in "${crates[@]}"; do
  cov report "$crate" | awk -v crate="$crate" '/^TOTAL/ { print crate ": " $10 " of " $8 " lines" }'
done
