#!/usr/bin/env bash
# Starts a node of Apache Kafka in a temporary directory, and runs a Java program of this directory with its proxy.
#
#   ./behind-a-proxy.sh KAFKA_HOME CLASS [ARGUMENT…]
#
# The program's first argument is a directory for its files. Uses the ports 19492 to 19494.
set -euo pipefail
home=$1 class=$2 sources=$(dirname "$0")
shift 2
work=$(mktemp -d)
pid=
trap 'kill -9 $pid 2> /dev/null || true; sleep 1; rm -rf "$work"' EXIT

cat > "$work/server.properties" <<X
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:19493
listeners=PLAINTEXT://127.0.0.1:19492,CONTROLLER://127.0.0.1:19493
advertised.listeners=PLAINTEXT://127.0.0.1:19494
controller.listener.names=CONTROLLER
log.dirs=$work/data
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
X
java -Xmx256m -cp "$home/libs/*" kafka.tools.StorageTool format --cluster-id AAAAAAAAAAAAAAAAAAAAAA --config "$work/server.properties" > /dev/null
java -Xmx256m -cp "$home/libs/*" kafka.Kafka "$work/server.properties" > "$work/server.log" 2>&1 &
pid=$!
disown
until (: < /dev/tcp/127.0.0.1/19492) 2> /dev/null; do sleep 1; done
javac -proc:none -cp "$home/libs/*" -d "$work/classes" "$sources/Proxy.java" "$sources/$class.java"
java -Xmx256m -cp "$home/libs/*:$work/classes" "$class" "$work/state" "$@" 2> "$work/clients.log" || { grep -m5 -iE "error|exception" "$work/clients.log" >&2; exit 1; }
