# Follows identity.sh. Prints a paragraph of properties for each node in this container. It only
# reads, and prints no other settings than these, because others may be secret.
settings='^ *(process\.roles|(advertised\.)?listeners|listener\.security\.protocol\.map|controller\.listener\.names|inter\.broker\.listener\.name) *='
for process in /proc/[0-9]*; do
  pid=${process##*/}
  read_identity "$pid" || continue
  words=$(tr '\0' '\n' < "$process/cmdline")
  program=$(echo "$words" | grep -xF kafka.Kafka || echo "$words" | sed 's,.*/,,;q')
  printf '%s\n' "pid=$pid" "node=$found_node" "cluster=$found_cluster" "process=$program"
  echo "$words" | grep '^[^-].*\.properties$' | while read -r file; do
    case $file in /*) file=root$file ;; *) file=cwd/$file ;; esac
    as_owner "$pid" grep -E "$settings" "$process/$file"
  done
  # The values of --override.
  echo "$words" | grep -E "$settings"
  echo
done
exit 0
