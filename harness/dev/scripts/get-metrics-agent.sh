#!/usr/bin/env bash
# Downloads the JMX Prometheus exporter from Maven Central into an Apache Kafka directory; `highwater run` then starts Kafka with it. It
# has its own subdirectory, because all of libs/ is on the class path.
#   harness/dev/scripts/get-metrics-agent.sh DIRECTORY [VERSION]        needs mvn and a JDK
set -euo pipefail
directory=${1:?usage: get-metrics-agent.sh DIRECTORY [VERSION], with the directory of Apache Kafka} version=${2:-1.0.1}
mkdir -p "$directory/agents"
mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy \
  -Dartifact=io.prometheus.jmx:jmx_prometheus_javaagent:"$version" -DoutputDirectory="$(cd "$directory" && pwd)/agents"
echo "JMX Prometheus exporter $version in $directory/agents"
