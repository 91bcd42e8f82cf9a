#!/usr/bin/env bash
# Shows that Apache Kafka loses an acknowledged record if a leader's metadata arrives while it asks to add a follower to the ISR.
#
#   ./reproduce.sh KAFKA_HOME
#
# Needs a JDK and a Kafka release (its directory libs). The steps run first with metadata that arrives at once, as the control.
exec "$(dirname "$0")/../common/run.sh" "$0" ForgottenIsrChange "$@"
