#!/usr/bin/env bash
# Shows that Apache Kafka loses a committed transaction whose partition has no leader when it commits.
#
#   ./reproduce.sh KAFKA_HOME [TRANSACTION_VERSION]
#
# Needs a JDK and a Kafka release (its directory libs). The steps run first with a leader, as the control.
# TRANSACTION_VERSION is the level of the feature transaction.version: 1, as librdkafka uses it (the default), or 2 (KIP-890).
exec "$(dirname "$0")/../common/run.sh" "$0" SkippedMarkers "$@"
