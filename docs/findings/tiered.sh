#!/usr/bin/env bash
# Shows defects of Apache Kafka's tiered storage.
#
#   ./tiered.sh KAFKA_HOME CASE…       cases: aborted, retention, search
#
# Needs a JDK and a Kafka release (its directory libs), and the ports 19591 to 19593 of this machine.
# It starts two brokers in a temporary directory, whose remote tier is a directory too. Each case first runs without its trigger.
# Exit code: 0 no case showed its defect, 1 one did, 2 an error.
set -euo pipefail
[ $# -ge 2 ] || { sed -n '2,8s/^# \{0,1\}//p' "$0" >&2; exit 64; }
work=$(mktemp -d) pids=
classes="$1/libs/*:$work/classes"
shift
trap 'kill -9 $pids 2> /dev/null || true; sleep 1; rm -rf "$work"' EXIT
mkdir "$work/store"
javac -proc:none -cp "$classes" -d "$work/classes" "$(dirname "$0")"/{DirectoryStore,Tiered}.java

start() {
  cat > "$work/$1.properties" <<X
node.id=$1
process.roles=$2
listeners=$3
controller.quorum.voters=1@127.0.0.1:19593
controller.listener.names=CONTROLLER
log.dirs=$work/data$1
log.cleaner.dedupe.buffer.size=2097152
log.initial.task.delay.ms=500
log.retention.check.interval.ms=500
transaction.state.log.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
remote.log.storage.system.enable=true
remote.log.storage.manager.class.name=DirectoryStore
remote.log.manager.task.interval.ms=500
remote.log.metadata.manager.listener.name=PLAINTEXT
rsm.config.dir=$work/store
rlmm.config.remote.log.metadata.topic.num.partitions=1
rlmm.config.remote.log.metadata.topic.replication.factor=1
rlmm.config.remote.log.metadata.topic.min.isr=1
X
  java -Xmx256m -cp "$classes" kafka.tools.StorageTool format --cluster-id AAAAAAAAAAAAAAAAAAAAAA --config "$work/$1.properties" > /dev/null
  exec java -Xmx256m -cp "$classes" kafka.Kafka "$work/$1.properties" > "$work/$1.log" 2>&1
}
start 1 broker,controller PLAINTEXT://127.0.0.1:19591,CONTROLLER://127.0.0.1:19593 &
pids=$!
start 2 broker PLAINTEXT://127.0.0.1:19592 &
pids="$pids $!"
disown -a
until (: < /dev/tcp/127.0.0.1/19591 && : < /dev/tcp/127.0.0.1/19592) 2> /dev/null; do
  for pid in $pids; do kill -0 "$pid" || { tail "$work"/?.log >&2; exit 2; }; done
  sleep 1
done
java -Xmx256m -cp "$classes" Tiered "$work/store" "$@"
