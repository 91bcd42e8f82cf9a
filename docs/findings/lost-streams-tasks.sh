#!/usr/bin/env bash
# Shows that a Kafka Streams application stops processing if one response of the group coordinator is lost.
#
#   ./lost-streams-tasks.sh KAFKA_HOME [keep]
#
# Needs a JDK and a Kafka release (its directory libs, with kafka-streams), and the ports 19492 to 19494 of this machine.
# It starts a node in a temporary directory, and an application that is connected through a proxy. The proxy closes the
# connection instead of delivering the first heartbeat response that contains tasks; with `keep` it delivers everything.
# Exit code: 0 the application processed all records, 1 it did not.
set -euo pipefail
[ $# -ge 1 ] || { sed -n '2,10s/^# \{0,1\}//p' "$0" >&2; exit 64; }
home=$1 lose=lose
[ "${2:-}" = keep ] && lose=keep
exec "$(dirname "$0")/behind-a-proxy.sh" "$home" LostStreamsTasks $lose
