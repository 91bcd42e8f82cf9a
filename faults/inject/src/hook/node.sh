# Acts on the broker of this host, as root. The lines before this one set the variables:
#   action   inject, heal, probe-effect, probe-cleared, check (before a run) or clean (after a killed one)
#   fault    its name; id: a text that no other fault has
#   unit, process   the broker's systemd unit, or a part of its command line
#   data     a directory on the broker's disk, which may be filled
#   healed_within_s after this time, the host undoes the fault itself
# and those of cut.sh. SSH_PORT is the port of this connection.
set -u
# Tests set the directory.
directory=${HIGHWATER_DIRECTORY:-/run}
undo_file=$directory/highwater-$id.undo
pid_file=$directory/highwater-$id.pid

fail() {
  echo "$1" >&2
  exit 1
}

broker() {
  if [ -n "$unit" ]; then
    systemctl show --property MainPID --value "$unit" | grep -v '^0$'
  else
    # This shell reads the pattern from its input, so that it is not in any command line but the broker's.
    pgrep -o -f -- "$process"
  fi
}

disarm() {
  [ ! -f "$undo_file" ] || kill -- "-$(head -n 1 "$undo_file")" 2> /dev/null
  rm -f "$undo_file"
}

# Runs a command later, for the case that highwater cannot heal the fault any more.
arm() {
  disarm
  setsid sh -c "sleep $healed_within_s; $1; rm -f $undo_file $pid_file" > /dev/null 2>&1 < /dev/null &
  printf '%s\n' "$!" "$1" > "$undo_file"
}

# Whether a fault has ended this process, which may take long to shut down.
is_ended() {
  [ "$1" = "$(head -n 1 "$pid_file" 2> /dev/null)" ]
}

is_stopped() {
  case $(ps -o stat= -p "$1") in T*) true ;; *) false ;; esac
}

restart='true'
[ -z "$unit" ] || restart="systemctl start $unit"

end_broker() {
  pid=$(broker) || fail "the broker does not run"
  arm "$restart"
  echo "$pid" > "$pid_file"
  kill "-$1" "$pid" && echo "sent SIG$1 to pid $pid"
}

check_broker() {
  pid=$(broker) || fail "the broker was not found; check \`unit\` or \`process\` in [[target.node]]"
  echo "pid $pid, clock $(date +%s)"
}

check_disk() {
  [ -n "$data" ] || fail "add \`data\`, the broker's log directory, to [[target.node]]: its disk will be filled"
  [ -d "$data" ] || fail "there is no directory $data; correct \`data\` in [[target.node]]"
  [ "$(stat -c %d "$data")" != "$(stat -c %d /)" ] || fail "$data is on the disk of the operating system, which must not be filled"
  command -v fallocate > /dev/null || fail "there is no fallocate; install util-linux"
}

can_write() {
  head -c 65536 /dev/zero 2> /dev/null > "$data/.highwater-$id"
  written=$?
  rm -f "$data/.highwater-$id"
  return $written
}

fill_disk() {
  # A file without a name: its space is free as soon as the process that `arm` starts has ended, also after a restart of the host.
  exec 9> "$data/.highwater-$id"
  rm "$data/.highwater-$id" || exit 1
  arm "exec 9>&-; $restart"
  filled=0
  chunk=1073741824
  while [ "$chunk" -ge 512 ]; do
    if fallocate -o "$filled" -l "$chunk" /proc/self/fd/9 2> /dev/null; then
      filled=$((filled + chunk))
    else
      chunk=$((chunk / 2))
    fi
  done
  echo "took the last $filled bytes of the disk"
}

case $action-$fault in
  inject-kill | inject-crash-loop) end_broker KILL ;;
  inject-terminate) end_broker TERM ;;
  heal-kill | heal-crash-loop | heal-terminate)
    pid=$(broker)
    if [ -n "$unit" ] && [ -n "$pid" ] && is_ended "$pid"; then
      # Until its process has exited, the unit is active, and `systemctl start` does nothing.
      restart="systemctl restart $unit"
    elif [ -n "$pid" ] && [ -f "$pid_file" ]; then
      # The second line of the file: the fault was over before its time.
      is_ended "$pid" || echo "$pid" >> "$pid_file"
    fi
    $restart && disarm
    ;;
  probe-effect-kill | probe-effect-crash-loop | probe-effect-terminate)
    pid=$(cat "$pid_file") || fail "no process was ended"
    if kill -0 "$pid" 2> /dev/null; then fail "pid $pid still runs"; fi
    echo "pid $pid has ended$(broker | sed 's/^/; a supervisor has started pid /')"
    ;;
  probe-cleared-kill | probe-cleared-crash-loop | probe-cleared-terminate | probe-cleared-stall | probe-cleared-stutter)
    pid=$(broker) || fail "the broker does not run"
    if is_stopped "$pid"; then fail "pid $pid is stopped"; fi
    if is_ended "$pid"; then fail "pid $pid still shuts down"; fi
    early=$(sed -n 2p "$pid_file" 2> /dev/null)
    echo "pid $pid runs${early:+; a supervisor had started pid $early before the end of the fault}"
    rm -f "$pid_file"
    ;;
  inject-stall | inject-stutter)
    pid=$(broker) || fail "the broker does not run"
    arm "kill -CONT $pid"
    kill -STOP "$pid" && echo "sent SIGSTOP to pid $pid"
    ;;
  heal-stall | heal-stutter)
    disarm
    pid=$(broker) || exit 0
    kill -CONT "$pid"
    ;;
  probe-effect-stall | probe-effect-stutter)
    pid=$(broker) || fail "the broker does not run"
    is_stopped "$pid" || fail "pid $pid is not stopped"
    echo "pid $pid is stopped"
    ;;
  inject-full)
    check_disk
    fill_disk
    ;;
  heal-full)
    disarm
    # Brokers exit when their only disk is full.
    $restart
    ;;
  probe-effect-full)
    if can_write; then fail "$data is not full"; fi
    echo "there is no space left in $data"
    ;;
  probe-cleared-full)
    can_write || fail "$data is full"
    pid=$(broker) || fail "the broker does not run"
    echo "$data has space, and pid $pid runs"
    ;;
  inject-cut | inject-isolate | inject-flap | inject-split | inject-loss) inject_cut ;;
  heal-cut | heal-isolate | heal-flap | heal-split | heal-loss) heal_cut ;;
  probe-effect-cut | probe-effect-isolate | probe-effect-flap | probe-effect-split | probe-effect-loss) probe_cut ;;
  probe-cleared-cut | probe-cleared-isolate | probe-cleared-flap | probe-cleared-split | probe-cleared-loss) probe_no_cut ;;
  check-kill | check-crash-loop | check-terminate | check-stall | check-stutter) check_broker ;;
  check-cut | check-isolate | check-flap | check-split | check-loss)
    check_cut
    check_broker
    ;;
  check-full)
    check_disk
    check_broker
    ;;
  clean-*)
    clean "$directory"
    rm -f "$directory"/highwater-*.pid
    ;;
  *) fail "\`$fault\` does not work over SSH; use via = \"command\" or \"http\"" ;;
esac
