#!/usr/bin/env bash
# Compiles the Java program beside a finding's script, and runs it with the jars of a Kafka release.
#
#   run.sh SCRIPT CLASS KAFKA_HOME [ARGUMENT…]
#
# The program starts its nodes in a temporary directory, on ports from 19490 to 19499 of this machine. KEEP=1 keeps their logs.
# Exit code: 0 the bug did not show, 1 it did, 2 an error.
set -euo pipefail
script=$1 class=$2
if [ $# -lt 3 ]; then
  sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$script" >&2
  exit 64
fi
work=$(mktemp -d)
trap '[ -n "${KEEP:-}" ] && echo "logs: $work" || rm -rf "$work"' EXIT
classes="$3/libs/*:$work/classes"
javac -proc:none -nowarn -cp "$classes" -sourcepath "$(dirname "$0")" -d "$work/classes" "$(dirname "$script")/$class.java" || exit 2
java -Xmx256m -Dlog4j2.level=OFF -Dwork="$work" -cp "$classes" "$class" "${@:4}" 2> "$work/clients.log"
