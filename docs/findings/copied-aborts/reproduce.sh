#!/usr/bin/env bash
# Shows that a replica that has copied several transactions with one fetch returns aborted records to read_committed consumers.
#
#   ./reproduce.sh KAFKA_HOME
#
# Needs a JDK and a Kafka release (its directory libs). The consumer reads from the original replica first, as the control.
exec "$(dirname "$0")/../common/run.sh" "$0" CopiedAborts "$@"
