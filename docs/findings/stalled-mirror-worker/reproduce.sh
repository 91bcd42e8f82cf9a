#!/usr/bin/env bash
# Shows that MirrorMaker 2 translates a group's offset too high after a stalled worker has copied records again.
#
#   ./reproduce.sh KAFKA_HOME [exactly-once]
#
# Needs a JDK and Kafka's distribution (its directory libs, with connect-mirror). `exactly-once` is the control.
exec "$(dirname "$0")/../common/run.sh" "$0" StalledWorker "$@"
