#!/usr/bin/env bash
# Shows that a new replica of a tiered topic returns aborted records to read_committed consumers.
#
#   ./reproduce.sh KAFKA_HOME
#
# Needs a JDK and a Kafka release (its directory libs). The steps run first without their trigger, as the control.
exec "$(dirname "$0")/../common/run.sh" "$0" AbortedReads "$@"
