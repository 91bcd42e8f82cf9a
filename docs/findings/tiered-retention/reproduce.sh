#!/usr/bin/env bash
# Shows that retention by size deletes too much while the object store refuses deletions.
#
#   ./reproduce.sh KAFKA_HOME
#
# Needs a JDK and a Kafka release (its directory libs). The steps run first without their trigger, as the control.
exec "$(dirname "$0")/../common/run.sh" "$0" Retention "$@"
