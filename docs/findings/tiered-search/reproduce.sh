#!/usr/bin/env bash
# Shows that a search by time skips the remote tier while the log start offset moves.
#
#   ./reproduce.sh KAFKA_HOME
#
# Needs a JDK and a Kafka release (its directory libs). The steps run first without their trigger, as the control.
exec "$(dirname "$0")/../common/run.sh" "$0" Search "$@"
