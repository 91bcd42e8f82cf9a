# Finds the process of a node on a host, in a container or in a pod, with no more than /proc, sh, coreutils, grep and sed. Variables:
#   node_id, cluster_id  as the cluster reports them; the latter may be empty
#   advertised           the host:port of the broker, or empty
#   unit, process        a systemd unit, or a part of a command line; both empty: any process
# `unit` and `process` only narrow the search. A process is the node if meta.properties in the log directory that it writes to has both ids.
# A broker without that file has to listen on the advertised address.

candidates() {
  if [ -n "$unit" ]; then
    group=$(systemctl show --property ControlGroup --value "$unit")
    [ -z "$group" ] || grep -lF -e ":$group" /proc/[0-9]*/cgroup | cut -d / -f 3
  else
    for candidate in $(grep -lF -e "${process##* }" /proc/[0-9]*/cmdline | cut -d / -f 3); do
      case $(tr '\0' ' ' < "/proc/$candidate/cmdline") in *"$process"*) echo "$candidate" ;; esac
    done
  fi 2> /dev/null
}

# Root in a container lacks CAP_SYS_PTRACE, and so cannot see the files of another user's process.
as_owner() { # a pid, a command
  of_process=/proc/$1
  shift
  if [ -e "$of_process/root/." ]; then "$@"; else chroot --userspec "$(stat -c %u:%g "$of_process")" / "$@"; fi
} 2> /dev/null

# A lock file or a segment that is open for writing, in the output of `ls -l /proc/PID/fd`. The first group is the log directory.
log_file='^l.w.* -> (/.*)/(\.lock|[^/]+/[0-9]{20}\.log)$'

# Sets log_directory, found_node and found_cluster. Fails if the process has no meta.properties.
read_identity() { # a pid
  while read -r log_directory; do
    [ -n "$log_directory" ] && properties=$(as_owner "$1" cat "/proc/$1/root$log_directory/meta.properties") || continue
    found_node=$(echo "$properties" | sed -n -E 's/^(node|broker)\.id=//p' | sed 1q)
    found_cluster=$(echo "$properties" | sed -n 's/^cluster\.id=//p')
    return 0
  done << END
$(as_owner "$1" ls -l "/proc/$1/fd" | LC_ALL=C sed -n -E "s,$log_file,\\1,p" | sort -u)
END
  return 1
}

resolve() { # a name or an address
  case $1 in
    *:*) echo "$1" | tr -d '[]' ;;
    *[!0-9.]*) getent ahosts "$1" 2> /dev/null | cut -d ' ' -f 1 | sort -u ;;
    *) echo "$1" ;;
  esac
}

# The addresses of this network namespace that others can reach.
own_addresses() {
  sed -n '/32 host LOCAL/{x;s/.* //p;};h' /proc/net/fib_trie | grep -v '^127\.' | sort -u
  ip -6 -o address show scope global 2> /dev/null | sed 's/.* inet6 \([^/ ]*\).*/\1/'
}

is_own_address() {
  case $1 in 127.* | ::1) true ;; *) own_addresses | grep -qxF "$1" ;; esac
}

listens_as_advertised() { # a pid
  [ -n "$advertised" ] || return 1
  port=$(printf %04X "${advertised##*:}")
  for address in $(resolve "${advertised%:*}"); do
    is_own_address "$address" || continue
    case $address in
      *:*) bound='[0-9A-F]{32}' ;;
      *) bound="(0+|(0+FFFF0000)?$(IFS=. && set -- $address && printf %02X "$4" "$3" "$2" "$1"))" ;;
    esac
    # 0A is the state LISTEN.
    for socket in $(grep -hsE ": $bound:$port [0:]+ 0A " /proc/net/tcp /proc/net/tcp6 | sed 's/.*: //' | tr -s ' ' | cut -d ' ' -f 9); do
      as_owner "$1" ls -l "/proc/$1/fd" | grep -qF "socket:[$socket]" && return
    done
  done
  return 1
}

# Sets pid, identity and log_directory, or fails and sets not_found to the reason.
find_broker() {
  others=
  unidentified=
  for pid in $(candidates); do
    if ! read_identity "$pid"; then
      unidentified="$unidentified $pid"
      continue
    fi
    identity="pid $pid is node $found_node${found_cluster:+ of cluster $found_cluster}"
    [ "$found_node" = "$node_id" ] && [ "${found_cluster:-$cluster_id}" = "${cluster_id:-$found_cluster}" ] && return
    others="$others${others:+, }$identity"
  done
  log_directory=
  for pid in $unidentified; do
    identity="pid $pid listens on $advertised"
    listens_as_advertised "$pid" && return
  done
  pid=
  not_found="no process${unit:+ of $unit}${process:+ with \`$process\` in its command line} has its log directory open${advertised:+ or listens on $advertised}"
  not_found="node $node_id${cluster_id:+ of cluster $cluster_id} does not run here: ${others:-$not_found}"
  return 1
}

require_broker() {
  find_broker || fail "$not_found; correct its entry in [[target.node]], or start the broker"
}

# For faults that hit all processes of this network namespace or container, and no others.
require_only_node() {
  network=$(readlink /proc/self/ns/net)
  [ "$(as_owner "$pid" readlink "/proc/$pid/ns/net")" = "$network" ] ||
    fail "pid $pid has a network namespace of its own, which the rules of the host do not reach; use via = \"container\""
  for other in $(ls -l /proc/[0-9]*/fd 2> /dev/null | LC_ALL=C sed -n -E "\\,^/proc/,h; \\,$log_file,{g;p;}" | cut -d / -f 3 | sort -u); do
    [ "$other" != "$pid" ] && [ "$(readlink "/proc/$other/ns/net")" = "$network" ] || continue
    neighbour=$(read_identity "$other" && echo "$found_node") || continue
    fail "the fault would also hit node $neighbour (pid $other), which runs beside it; use other faults, or via = \"command\""
  done
}
