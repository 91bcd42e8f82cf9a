#!/usr/bin/env bash
# Shows that a follower of Apache Kafka stops replicating if DeleteRecords cuts into the batch at which its log diverges.
#
#   ./reproduce.sh KAFKA_HOME
#
# Needs Java and a Kafka release (only its directory libs), and the ports 19591 to 19593 of this machine. It starts a
# controller and two brokers in a temporary directory. Exit code: 0 the follower joined the ISR, 1 it is stuck.
set -euo pipefail
[ $# -ge 1 ] || { sed -n '2,7s/^# \{0,1\}//p' "$0" >&2; exit 64; }
home=$1
work=$(mktemp -d)
declare -A pid
trap 'kill -9 "${pid[@]}" 2> /dev/null || true; sleep 1; rm -rf "$work"' EXIT

kafka() { java -Xmx256m -cp "$home/libs/*" "$@" 2>> "$work/tools.log"; }
tool() { kafka "org.apache.kafka.tools.$1" --bootstrap-server "$server" "${@:2}"; }
start() {
  java -Xmx256m -Dlog4j2.level=WARN -cp "$home/libs/*" kafka.Kafka "$work/$1.properties" > "$work/$1.log" 2>&1 &
  pid[$1]=$!
  disown
}
# Writes its arguments as one batch.
produce() { printf '%s\n' "${@:2}" | tool ConsoleProducer --topic orders --request-required-acks "$1" --timeout 5000; }
state() { tool TopicCommand --describe --topic orders | grep -o 'Leader:.*Isr: [0-9,]*' || true; }
await() { until state | grep -q "$1"; do sleep 1; done; }
# Starts broker 1, and returns whether it joins the ISR or gives up.
joins() {
  start 1
  until grep -q 'marked as failed' "$work/1.log"; do
    if state | grep -q 'Isr: .,.'; then return 0; fi
  done
  grep -o -m1 'Unexpected offset in append[^.]*\.[^.]*\.' "$work/1.log"
  state
  return 1
}

for id in 1 2 3; do
  if [ $id = 3 ]; then role=controller listener=CONTROLLER; else role=broker listener=PLAINTEXT; fi
  cat > "$work/$id.properties" <<X
process.roles=$role
node.id=$id
controller.quorum.voters=3@127.0.0.1:19593
listeners=$listener://127.0.0.1:1959$id
controller.listener.names=CONTROLLER
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
log.dirs=$work/data-$id
broker.session.timeout.ms=30000
replica.lag.time.max.ms=120000
X
  kafka kafka.tools.StorageTool format --cluster-id AAAAAAAAAAAAAAAAAAAAAA --config "$work/$id.properties" > /dev/null
  start $id
done
server=127.0.0.1:19591
until tool TopicCommand --create --topic orders --replica-assignment 1:2 > /dev/null; do sleep 1; done
await 'Isr: 1,2'
produce all zero

echo "broker 1 appends offset 1 while broker 2 is stopped, and is killed"
kill -STOP "${pid[2]}"
# The fetch that broker 2 has sent must get its response before the record arrives.
sleep 1
produce 1 lost
kill -9 "${pid[1]}"
kill -CONT "${pid[2]}"
server=127.0.0.1:19592
await 'Leader: 2'

echo "broker 2 appends the offsets 1 and 2 as one batch; the records below offset 2 are deleted"
produce all one two
echo '{"version": 1, "partitions": [{"topic": "orders", "partition": 0, "offset": 2}]}' > "$work/delete.json"
tool DeleteRecordsCommand --offset-json-file "$work/delete.json" > /dev/null

for attempt in first second; do
  echo "$attempt restart of broker 1"
  if joins; then echo "it is in sync"; exit 0; fi
  kill -9 "${pid[1]}"
done
exit 1
