#!/usr/bin/env bash
# Shows that a follower of Apache Kafka keeps a record that was never committed, if compaction has removed the first batch of the next leader epoch.
#
#   ./reproduce.sh KAFKA_HOME [control]
#
# Needs Java and a Kafka release (only its directory libs), and the ports 19594 to 19597 of this machine. It starts a
# controller and three brokers in a temporary directory. Exit code: 0 the replicas agree, 1 they differ.
# With `control`, the first batch of the epoch has a key of its own, so compaction keeps it.
set -euo pipefail
[ $# -ge 1 ] || { sed -n '2,8s/^# \{0,1\}//p' "$0" >&2; exit 64; }
home=$1
work=$(mktemp -d)
declare -A pid
trap 'kill -9 "${pid[@]}" 2> /dev/null || true; sleep 1; rm -rf "$work"' EXIT

kafka() { java -Xmx256m -cp "$home/libs/*" "$@" 2>> "$work/tools.log"; }
tool() { kafka "org.apache.kafka.tools.$1" --bootstrap-server "127.0.0.1:$((19593 + asked))" "${@:2}"; }
start() {
  java -Xmx256m -Dlog4j2.level=WARN -cp "$home/libs/*" kafka.Kafka "$work/$1.properties" > "$work/$1.log" 2>&1 &
  pid[$1]=$!
  disown
}
stop() {
  kill "${pid[$1]}"
  while kill -0 "${pid[$1]}" 2> /dev/null; do sleep 0.2; done
}
# produce ACKS KEY=VALUE... writes each record as a batch of its own.
produce() {
  printf '%s\n' "${@:2}" | tool ConsoleProducer --topic accounts --request-required-acks "$1" --sync \
    --property parse.key=true --property key.separator== > /dev/null
}
consume() {
  tool consumer.ConsoleConsumer --topic accounts --partition 0 --offset earliest --timeout-ms 8000 --isolation-level read_committed \
    --property print.offset=true --property print.key=true | grep '^Offset' | grep -v filler
}
await() { until tool TopicCommand --describe --topic accounts | grep -q "$1"; do sleep 1; done; }

for id in 1 2 3 4; do
  if [ $id = 4 ]; then role=controller listener=CONTROLLER; else role=broker listener=PLAINTEXT; fi
  cat > "$work/$id.properties" <<X
process.roles=$role
node.id=$id
controller.quorum.voters=4@127.0.0.1:19597
listeners=$listener://127.0.0.1:$((19593 + id))
controller.listener.names=CONTROLLER
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
log.dirs=$work/data-$id
broker.session.timeout.ms=30000
replica.lag.time.max.ms=120000
log.cleaner.backoff.ms=500
log.cleaner.dedupe.buffer.size=8000000
X
  kafka kafka.tools.StorageTool format --cluster-id AAAAAAAAAAAAAAAAAAAAAA --config "$work/$id.properties" > /dev/null
  start $id
done
asked=1
until tool TopicCommand --create --topic accounts --replica-assignment 1:2:3 --config cleanup.policy=compact --config segment.ms=100 \
  --config min.cleanable.dirty.ratio=0 > /dev/null; do sleep 1; done
await 'Isr: .,.,.'
produce all alice=committed
stop 3

echo "broker 1 appends offset 1 while broker 2 is stopped, and is killed"
kill -STOP "${pid[2]}"
# The fetch that broker 2 has sent must get its response before the record arrives.
sleep 1
produce 1 alice=never-committed
kill -9 "${pid[1]}"
kill -CONT "${pid[2]}"
asked=2
await 'Leader: 2'

echo "broker 2 appends two batches with one key, and starts another segment"
[ "${2:-}" != control ] || produce all carol=kept
produce all bob=first bob=second
produce all filler=1
while [[ $(consume) = *first* ]]; do produce all filler=2; done

echo "broker 3 returns, and fetches them"
start 3
await 'Isr: [23],[23]'

for id in 2 3; do
  echo "epochs and their start offsets on broker $id: $(tail -n +3 "$work/data-$id/accounts-0/leader-epoch-checkpoint" | paste -s -d ,)"
done

echo "broker 3 leads"
stop 2
asked=3
await 'Leader: 3'
before=$(consume)
echo "$before"

echo "broker 1 returns, joins the ISR, and leads"
start 1
await 'Isr: [13],[13]'
stop 3
asked=1
await 'Leader: 1'
after=$(consume)
echo "$after"
[ "$before" = "$after" ]
