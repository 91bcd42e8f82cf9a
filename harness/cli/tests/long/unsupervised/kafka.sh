# Becomes a node of Apache Kafka:  kafka.sh PROPERTIES
properties=$1
set -- java -Xmx400m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$(realpath kafka)/libs/*"
[ -d "data-$(basename "$properties" .properties)" ] || "$@" kafka.tools.StorageTool format -t AAAAAAAAAAAAAAAAAAAAAw -c "$properties"
exec "$@" kafka.Kafka "$properties"
