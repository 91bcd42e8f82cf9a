#!/usr/bin/env bash
# Shows that a consumer with the protocol of KIP-848 never reads a partition if one of its heartbeats arrives late.
#
#   ./reproduce.sh KAFKA_HOME [drop]
#
# Needs a JDK and a Kafka release (its directory libs), and the ports 19492 to 19494 of this machine.
# It starts a node in a temporary directory, and two consumers that are connected through a proxy. The proxy holds back one
# heartbeat, closes its connection to the consumer, and delivers the heartbeat two seconds later; with `drop` it never does.
# Exit code: 0 the consumers read all records, 1 they did not.
exec "$(dirname "$0")/../common/run.sh" "$0" LateHeartbeat "$@"
