#!/usr/bin/env bash
# Shows that librdkafka reports records as delivered that Apache Kafka has refused, if they are a producer's first ones.
#
#   ./reproduce.sh KAFKA_HOME
#
# Needs a JDK, kcat and a Kafka release (its directory libs). The steps run first with one request in flight, as the control.
exec "$(dirname "$0")/../common/run.sh" "$0" FirstBatch "$@"
