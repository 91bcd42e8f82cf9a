#!/bin/sh
# Kafka Connect with a file source and its defaults. Usage: connect.sh DIRECTORY PORT java OPTIONS...
set -eu
directory=$1 port=$2
shift 2
cat > "$directory/worker.properties" <<END
bootstrap.servers=$KAFKA_BOOTSTRAP_SERVERS
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
offset.storage.file.filename=$directory/offsets
listeners=http://127.0.0.1:$port
END
cat > "$directory/source.properties" <<END
name=orders
connector.class=org.apache.kafka.connect.file.FileStreamSourceConnector
file=$directory/../in.log
topic=logs
END
exec "$@" org.apache.kafka.connect.cli.ConnectStandalone "$directory/worker.properties" "$directory/source.properties"
