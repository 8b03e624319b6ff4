#!/usr/bin/env bash
# Compiles the cases, and archives the classes that they load: each case starts its own JVM.
set -euo pipefail

inputs=$({ java -version 2>&1; cat ./*.java jvm-options build.sh; ls -l lib; } | cksum)
[ "$inputs" = "$(cat built 2>/dev/null)" ] && exit
rm -f built classes.jsa

javac -Xlint:all -Werror -cp 'lib/*' -d classes ./*.java
# Java archives only classes from jars.
jar cf client.jar -C classes .
java=(java @jvm-options -cp 'client.jar:lib/*')
"${java[@]}" -XX:DumpLoadedClassList=loaded Client 127.0.0.1:1 none load-classes
{
  sed 's/ id: .*//' loaded
  # Many classes are loaded only when a broker answers.
  jar tf lib/kafka-clients-*.jar | grep -E '^org/apache/kafka/(clients|common)/' |
    sed -n 's/\.class$//p'
} >classes.list
"${java[@]}" -Xshare:dump -XX:SharedClassListFile=classes.list
echo "$inputs" >built
