#!/usr/bin/env bash
# Downloads Apache Kafka's broker, its tools and Kafka Streams from Maven Central into a directory with libs/*.jar, bin/ (the tools), agents/ (the JMX exporter, which exposes
# the nodes' metrics and is not on their class path) and classes.jsa (a class archive, with which nodes start faster). Several releases
# share the space of their common jars: on one file system, jars are hard links to Maven's local repository. libs/ appears when it is
# complete. The binary contains this script and those that it calls, for `--kafka VERSION`, and shows the lines that begin with "step: ".
#   harness/dev/scripts/get-kafka.sh DIRECTORY [VERSION]        needs mvn and a JDK; then: `highwater run --kafka-home DIRECTORY`
#   harness/dev/scripts/get-kafka.sh DIRECTORY VERSION mirror-maker        only MirrorMaker 2, for `kafka_home` in [mirror]
#   harness/dev/scripts/get-kafka.sh DIRECTORY VERSION storage-plugin      only the jar with LocalTieredStorage
set -euo pipefail
directory=${1:?usage: get-kafka.sh DIRECTORY [VERSION]} version=${2:-4.3.1} part=${3:-kafka}
[ "$part" != storage-plugin ] || command -v mvn > /dev/null || { echo '`mvn` is not on the PATH; install Maven: no distribution contains this plugin' >&2; exit 1; }
command -v mvn > /dev/null || { echo '`mvn` is not on the PATH; install Maven, or unpack the official distribution and use --kafka-home DIR' >&2; exit 1; }
scala=2.13 work=$(mktemp -d "${TMPDIR:-/tmp}/get-kafka.XXXXXX")
trap 'rm -rf "$work"' EXIT
# Releases before 4.0 log through reload4j. The broker's artifact depends on neither logging back end.
case $version in
  [0-3].*) logging='<dependency><groupId>org.slf4j</groupId><artifactId>slf4j-reload4j</artifactId><version>1.7.36</version></dependency>' ;;
  *) logging='<dependency><groupId>org.apache.logging.log4j</groupId><artifactId>log4j-slf4j-impl</artifactId><version>2.25.3</version></dependency><dependency><groupId>org.apache.logging.log4j</groupId><artifactId>log4j-core</artifactId><version>2.25.3</version></dependency>' ;;
esac
case $part in
  kafka) artifacts="
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_$scala</artifactId><version>$version</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-tools</artifactId><version>$version</version></dependency>
    <dependency>
      <groupId>org.apache.kafka</groupId><artifactId>kafka-streams</artifactId><version>$version</version>
      <!-- Larger than all other jars together. The workload streams keeps its state in memory. -->
      <exclusions><exclusion><groupId>org.rocksdb</groupId><artifactId>rocksdbjni</artifactId></exclusion></exclusions>
    </dependency>" ;;
  # Without the broker: a worker searches every jar for plugins at each start.
  mirror-maker) artifacts="
    <dependency><groupId>org.apache.kafka</groupId><artifactId>connect-mirror</artifactId><version>$version</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>connect-runtime</artifactId><version>$version</version></dependency>" ;;
  storage-plugin)
    case $version in 3.* | 4.[0-3].*) classifier=test ;; *) classifier=test-fixtures ;; esac
    logging='' artifacts="
    <dependency>
      <groupId>org.apache.kafka</groupId><artifactId>kafka-storage</artifactId><version>$version</version><classifier>$classifier</classifier>
      <!-- The plugin must use the broker's own classes. -->
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>" ;;
  *) echo "unknown part \"$part\"; expected kafka, mirror-maker or storage-plugin" >&2; exit 2 ;;
esac
cat > "$work/pom.xml" <<X
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>local</groupId><artifactId>kafka-jars</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies>
    $artifacts
    $logging
  </dependencies>
</project>
X
echo "step: resolving and downloading the jars with Maven"
# -U: Maven would otherwise remember for a day that a release was not found.
mvn -B -U -f "$work/pom.xml" org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath \
  -DincludeScope=runtime -Dmdep.pathSeparator=: -Dmdep.outputFile="$work/jars" | { grep --line-buffered -E 'Downloaded from |\[ERROR]' || true; }
rm -rf "$directory/libs" "$directory/libs.partial"
mkdir -p "$directory/libs.partial"
tr ':' '\n' < "$work/jars" | while read -r jar || [ -n "$jar" ]; do
  ln "$jar" "$directory/libs.partial" 2> /dev/null || cp "$jar" "$directory/libs.partial"
done
mv "$directory/libs.partial" "$directory/libs"
[ "$part" = kafka ] || { echo "$part $version in $directory"; exit; }
bash "$(dirname "$0")/write-kafka-tools.sh" "$directory"
# highwater does not start older releases: they need ZooKeeper.
case $version in [0-2].* | 3.[0-2].*) echo "Apache Kafka $version in $directory"; exit ;; esac
echo "step: downloading the JMX exporter"
bash "$(dirname "$0")/get-metrics-agent.sh" "$directory"
echo "step: starting a node once, for a class archive"
bash "$(dirname "$0")/share-classes.sh" "$directory" || echo "step: that failed; nodes start more slowly without the archive" >&2
echo "Apache Kafka $version in $directory: $(ls "$directory/libs" | wc -l) jars"
