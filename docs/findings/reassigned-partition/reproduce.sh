#!/usr/bin/env bash
# Shows that Apache Kafka can lose all records of a partition whose replicas are reassigned from three to one and back.
#
#   ./reproduce.sh KAFKA_HOME [PARTITION]
#
# Needs Java and a Kafka release (only its directory libs), and the ports 19090 to 19093 of this machine. It starts a
# controller and three brokers in a temporary directory and uses Kafka's own tools. With PARTITION 0 nothing is lost.
# Exit code: 0 nothing was lost, 1 records were lost.
set -euo pipefail
[ $# -ge 1 ] || { sed -n '2,8s/^# \{0,1\}//p' "$0" >&2; exit 64; }
home=$1 partition=${2:-1}
work=$(mktemp -d)
servers=127.0.0.1:19091,127.0.0.1:19092,127.0.0.1:19093
declare -A pids
trap 'kill -9 "${pids[@]}" 2> /dev/null || true; rm -rf "$work" 2> /dev/null || { sleep 1; rm -rf "$work"; }' EXIT

kafka() { java -Xmx256m -cp "$home/libs/*" "$@" 2>> "$work/tools.log"; }

start() { # node id
  local log="$work/$1.log"
  java -Xmx256m -cp "$home/libs/*" kafka.Kafka "$work/$1.properties" >> "$log" 2>&1 &
  pids[$1]=$!
  disown
}

for id in 0 1 2 3; do
  {
    echo "node.id=$id"
    echo "log.dirs=$work/$id"
    echo "controller.quorum.voters=0@127.0.0.1:19090"
    echo "controller.listener.names=CONTROLLER"
    echo "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT"
    if [ "$id" = 0 ]; then
      echo "process.roles=controller"
      echo "listeners=CONTROLLER://127.0.0.1:19090"
    else
      echo "process.roles=broker"
      echo "listeners=PLAINTEXT://127.0.0.1:1909$id"
    fi
  } > "$work/$id.properties"
  kafka kafka.tools.StorageTool format --cluster-id AAAAAAAAAAAAAAAAAAAAAA --config "$work/$id.properties" > /dev/null
  start "$id"
done

admin() { # class, arguments
  kafka "org.apache.kafka.tools.$1" --bootstrap-server "$servers" "${@:2}"
}
describe() { admin TopicCommand --describe --topic queue | grep "Partition: $partition"; }
until_described() { # pattern
  until describe | grep -q "$1"; do sleep 1; done
}
end_offset() { admin GetOffsetShell --topic-partitions "queue:$partition" | cut -d : -f 3; }
reassign() { # replicas, further arguments
  echo "{\"version\": 1, \"partitions\": [{\"topic\": \"queue\", \"partition\": $partition, \"replicas\": [$1]}]}" > "$work/plan.json"
  admin reassign.ReassignPartitionsCommand --reassignment-json-file "$work/plan.json" --execute "${@:2}" > /dev/null
}

until admin TopicCommand --create --if-not-exists --topic queue --replica-assignment 1:2:3,1:2:3 \
  --config min.insync.replicas=2 > /dev/null; do sleep 1; done
kafka org.apache.kafka.tools.ProducerPerformance --topic queue --num-records 200000 --record-size 100 --throughput -1 \
  --producer-props bootstrap.servers="$servers" acks=all > /dev/null
before=$(end_offset)
echo "$before records of partition $partition are acknowledged with acks=all and min.insync.replicas=2"

reassign 1
until_described 'Replicas: 1\s'
describe
# The throttle only gives time to kill the leader before the others have copied its log.
reassign 1,2,3 --throttle 1
until_described 'Replicas: 1,2,3'
describe
echo 'killing broker 1, which alone has all records'
kill -9 "${pids[1]}"
until_described 'Leader: \(2\|3\|none\)'
describe
start 1
until_described 'Leader: [123]'
# Broker 1 has returned when it is alive for its clients.
until admin BrokerApiVersionsCommand 2> /dev/null | grep -q '^127.0.0.1:19091 (id: 1'; do sleep 1; done
describe
after=$(end_offset)
echo "$((before - after)) of $before records are lost"
[ "$after" = "$before" ]
