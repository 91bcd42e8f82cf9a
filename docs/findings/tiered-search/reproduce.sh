#!/usr/bin/env bash
# Shows that a search by time skips the remote tier while the log start offset moves.
#
#   ./reproduce.sh KAFKA_HOME [kill]
#
# Needs a JDK and a Kafka release (its directory libs). The steps run first without their trigger, as the control.
# With `kill`, the trigger is a kill of the leader after the log start offset has moved.
exec "$(dirname "$0")/../common/run.sh" "$0" Search "$@"
