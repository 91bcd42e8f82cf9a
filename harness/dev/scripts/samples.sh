#!/usr/bin/env bash
# Makes real runs, and puts their output and pictures into README.md and docs/: the text between `<!-- sample: NAME -->` and
# `<!-- end of sample -->`, and docs/pictures/NAME.png.
#   harness/dev/scripts/samples.sh [run] [smoke] [defect] [loss] [compare] [kafka]        default: all, in about half an hour on an idle machine
# Needs Chromium and npm, and for `kafka` HIGHWATER_KAFKA_HOME. HIGHWATER: the absolute path of a binary, instead of a release build of
# this tree. The runs stay in target/samples.
set -euo pipefail
cd "$(dirname "$0")/../../.."
root=$PWD browser=$PWD/reports/tests/browser
[ -n "${HIGHWATER:-}" ] || { cargo build --release -q; HIGHWATER=$root/target/release/highwater; }
[ -d "$browser/node_modules" ] || npm ci --prefix "$browser" --no-audit --no-fund
mkdir -p target/samples docs/pictures
cd target/samples
export COLUMNS=100 HIGHWATER_STORE=store

highwater() { # the expected exit code, arguments. The output goes to the files `out` and `progress`
  local code=0
  echo "highwater ${*:2}"
  "$HIGHWATER" "${@:2}" >out 2>progress || code=$?
  [ "$code" = "$1" ] || { cat progress out; echo "expected exit code $1, actual $code"; exit 1; } >&2
}
markdown() { # name, file
  grep -rlF "<!-- sample: $1 -->" "$root/README.md" "$root/docs" | while read -r page; do
    awk -v begin="<!-- sample: $1 -->" -v file="$2" '
      $0 == "<!-- end of sample -->" { inside = 0 }
      !inside { print }
      $0 == begin { inside = 1; while ((getline line < file) > 0) print line; close(file) }' "$page" >page
    cp page "$page"
  done
}
text() { # name, file
  { echo '```'; cat "$2"; echo '```'; } >fenced
  markdown "$1" fenced
}
picture() { # name, plan, options of page.js
  "$browser/page.js" screenshot "store/$2/latest/report.html" "$root/docs/pictures/$1.png" "${@:3}"
}

[ $# -gt 0 ] || set -- run smoke defect loss compare kafka
for sample; do
  case $sample in
    run)
      highwater 0 run --seed 8412
      text run out
      ;;
    smoke)
      highwater 0 run smoke --seed 7
      text smoke-progress progress
      text smoke out
      ;;
    defect)
      highwater 1 run --defect ack-before-isr --seed 3
      text defect out
      picture incident defect-ack-before-isr --element '#incident-1'
      highwater 0 run defect-ack-before-isr --set acks=1 --seed 3
      text acks-1 out
      ;;
    loss)
      highwater 0 run unclean-election --set unclean=true --seed 3
      picture report unclean-election
      ;;
    compare)
      highwater 0 compare --seed 1
      picture compare acks-and-min-insync
      ;;
    kafka)
      highwater 0 compare --target kafka --trials 1 --seed 1
      markdown compare-table-kafka store/acks-and-min-insync/latest/summary.md
      ;;
    *) echo "unknown sample \"$sample\"; the first lines of $0 list them" >&2; exit 64 ;;
  esac
done
