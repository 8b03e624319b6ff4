#!/usr/bin/env bash
# Archives the classes that the tools load: the cases start hundreds of JVMs.
set -euo pipefail

inputs=$({ java -version 2>&1; cat jvm-options build.sh; ls -l "$KAFKA_JARS"/*; } | cksum)
[ "$inputs" = "$(cat built 2>/dev/null)" ] && exit
rm -f built classes.jsa

java=(java @jvm-options -cp "$KAFKA_JARS/*")
printf '%s=100\n' request.timeout.ms default.api.timeout.ms >impatient.properties
# Prints the classes that a tool loads until it gives up: no broker has this address.
loaded() {
  "${java[@]}" -XX:DumpLoadedClassList=loaded "$@" --topic none --bootstrap-server 127.0.0.1:1 \
    --command-config impatient.properties </dev/null >&2 || true
  sed 's/ id: .*//' loaded
}
{
  loaded org.apache.kafka.tools.TopicCommand --create
  loaded org.apache.kafka.tools.ConsoleProducer
  loaded org.apache.kafka.tools.consumer.ConsoleConsumer --timeout-ms 100
} | awk '!seen[$0]++' >classes.list
"${java[@]}" -Xshare:dump -XX:SharedClassListFile=classes.list
echo "$inputs" >built
