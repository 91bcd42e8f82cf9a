#!/usr/bin/env bash
# Shows that a Kafka Streams application stops processing if one response of the group coordinator is lost.
#
#   ./reproduce.sh KAFKA_HOME [keep]
#
# Needs a JDK and a Kafka release (its directory libs, with kafka-streams), and the ports 19492 to 19494 of this machine.
# It starts a node in a temporary directory, and an application that is connected through a proxy. The proxy closes the
# connection instead of delivering the first heartbeat response that contains tasks; with `keep` it delivers everything.
# Exit code: 0 the application processed all records, 1 it did not.
exec "$(dirname "$0")/../common/run.sh" "$0" LostStreamsTasks "$@"
