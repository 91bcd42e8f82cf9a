#!/usr/bin/env bash
# Shows that Apache Kafka can lose acknowledged records if it is killed while a replica moves to another log directory.
#
#   ./reproduce.sh KAFKA_HOME [control]
#
# Needs Java and a Kafka release (only its directory libs), and the ports 19492 and 19493 of this machine. It starts a
# node with two log directories in a temporary directory, kills it, gives it the files of an interrupted move, and
# starts it again. Exit code: 0 nothing was lost, 1 records were lost.
# With `control`, the kill comes one step earlier: the metadata still names the old directory.
set -euo pipefail
[ $# -ge 1 ] || { sed -n '2,9s/^# \{0,1\}//p' "$0" >&2; exit 64; }
home=$1
work=$(mktemp -d)
server=127.0.0.1:19492
pid=
trap 'kill -9 $pid 2> /dev/null || true; sleep 1; rm -rf "$work"' EXIT

kafka() { java -Xmx256m -cp "$home/libs/*" "$@" 2>> "$work/tools.log"; }
start() {
  java -Xmx256m -cp "$home/libs/*" kafka.Kafka "$work/server.properties" >> "$work/server.log" 2>&1 &
  pid=$!
  disown
  until kafka org.apache.kafka.tools.TopicCommand --bootstrap-server $server --list > /dev/null; do sleep 1; done
}
produce() { printf '%s\n' "$@" | kafka org.apache.kafka.tools.ConsoleProducer --bootstrap-server $server --topic orders; }
id_of() { sed -n 's/^directory.id=//p' "$work/$1/meta.properties"; }
set_id() { sed -i "s/^directory.id=.*/directory.id=$2/" "$work/$1/meta.properties"; }

cat > "$work/server.properties" <<X
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:19493
listeners=PLAINTEXT://$server,CONTROLLER://127.0.0.1:19493
controller.listener.names=CONTROLLER
metadata.log.dir=$work/metadata
log.dirs=$work/a,$work/b
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
X
kafka kafka.tools.StorageTool format --cluster-id AAAAAAAAAAAAAAAAAAAAAA --config "$work/server.properties" > /dev/null
start
kafka org.apache.kafka.tools.TopicCommand --bootstrap-server $server --create --topic orders --partitions 1
produce one two
if [ -d "$work/a/orders-0" ]; then from=a to=b; else from=b to=a; fi

# The future replica has the first two records.
cp -r "$work/$from/orders-0" "$work/copy"
produce three four
kill -9 $pid
mv "$work/copy" "$work/$to/orders-0.0123456789abcdef0123456789abcdef-future"

# The metadata names the directory of the future replica, as after AssignReplicasToDirs.
if [ "${2:-}" != control ]; then
  old=$(id_of $from) new=$(id_of $to)
  set_id $from "$new"
  set_id $to "$old"
fi
start
end=$(kafka org.apache.kafka.tools.GetOffsetShell --bootstrap-server $server --topic orders | sed -n 's/^orders:0://p')
echo "4 records were acknowledged; after the restart the partition has $end"
[ "$end" = 4 ]
