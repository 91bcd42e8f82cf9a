#!/usr/bin/env bash
# Shows that Apache Kafka elects a last leader that has lost records, although two replicas are complete.
#
#   ./reproduce.sh KAFKA_HOME [kill | shutdown | elect]
#
# Needs Java and a Kafka release (only its directory libs), and the ports 19090 to 19093 of this machine. It starts a
# controller and three brokers in a temporary directory and uses Kafka's own tools. Nothing is lost with `shutdown`,
# which stops one follower cleanly, or with `elect`, which elects a follower before the last leader returns.
# Exit code: 0 nothing was lost, 1 records were lost.
set -euo pipefail
[[ $# -ge 1 && ${2:-kill} =~ ^(kill|shutdown|elect)$ ]] || { sed -n '2,9s/^# \{0,1\}//p' "$0" >&2; exit 64; }
home=$1 variant=${2:-kill}
work=$(mktemp -d)
servers=127.0.0.1:19091,127.0.0.1:19092,127.0.0.1:19093
declare -A pids
trap 'kill -9 "${pids[@]}" 2> /dev/null || true; rm -rf "$work" 2> /dev/null || { sleep 1; rm -rf "$work"; }' EXIT

kafka() { java -Xmx256m -cp "$home/libs/*" "$@" 2>> "$work/tools.log"; }

start() { # node id
  java -Xmx256m -cp "$home/libs/*" kafka.Kafka "$work/$1.properties" >> "$work/$1.log" 2>&1 &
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
describe() { admin TopicCommand --describe --topic queue | grep 'Partition: 0'; }
until_described() { # pattern
  until describe | grep "$1"; do sleep 1; done
}
end_offset() { admin GetOffsetShell --topic-partitions queue:0 | cut -d : -f 3; }
stop() { # signal, node id
  kill "-$1" "${pids[$2]}"
  while kill -0 "${pids[$2]}" 2> /dev/null; do sleep 0.2; done
}

until admin TopicCommand --create --if-not-exists --topic queue --replica-assignment 1:2:3 \
  --config min.insync.replicas=2 --config unclean.leader.election.enable=false > /dev/null; do sleep 1; done
seq 100000 | admin ConsoleProducer --topic queue --request-required-acks all
until_described 'Isr: .,.,.'
before=$(end_offset)
echo "$before records are acknowledged with acks=all and min.insync.replicas=2"

stop KILL 3
until_described 'Isr: [12],[12]\s'
if [ "$variant" = shutdown ]; then stop TERM 2; else stop KILL 2; fi
until_described 'Isr: 1\s'
echo 'killing broker 1, and removing the second half of its log, as a power loss does with data that is not synced'
stop KILL 1
segment=$work/1/queue-0/00000000000000000000.log
truncate --size $(($(wc -c < "$segment") / 2)) "$segment"

start 2
start 3
if [ "$variant" = shutdown ]; then
  until_described 'Leader: 2'
else
  until_described 'Leader: none.*\sElr: 1\s'
fi
if [ "$variant" = elect ]; then
  until describe | grep -q 'Leader: [23]'; do
    admin LeaderElectionCommand --election-type unclean --topic queue --partition 0 > /dev/null || true
  done
fi
echo 'starting broker 1'
start 1
until_described 'Isr: .,.,.'
after=$(end_offset)
echo "$((before - after)) of $before records are lost"
[ "$after" = "$before" ]
