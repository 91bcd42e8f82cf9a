# Acts on the broker from inside its container, with no more than sh, coreutils, grep and sed, and without root. The lines before this one
# set the variables:
#   action   inject, heal, probe-effect, probe-cleared, check (before a run) or clean (after a killed one)
#   fault    its name; id: a text that no other fault has
#   process  a part of the broker's command line
#   healed_within_s after this time, the container undoes the fault itself
# and those of cut.sh.
set -u
directory=${TMPDIR:-/tmp}
undo_file=$directory/highwater-$id.undo
# `kubectl exec` does not use the pod's network.
SSH_PORT=
CLIENTS=

fail() {
  echo "$1" >&2
  exit 1
}

broker() {
  for process_directory in /proc/[0-9]*; do
    # No program gets the pattern as an argument, so that it is not in any command line but the broker's.
    case $(tr '\0' ' ' < "$process_directory/cmdline") in
      *"$process"*)
        echo "${process_directory#/proc/}"
        return
        ;;
    esac
  done 2> /dev/null
  fail "no process has \`$process\` in its command line; check \`process\` and \`container\` in [[target.node]]"
}

# The kernel ignores signals from inside a container to its first process.
stoppable_broker() {
  pid=$(broker) || exit 1
  [ "$pid" != 1 ] || fail "the broker is pid 1, which cannot be stopped; set shareProcessNamespace in the pod, or start the broker with tini"
}

disarm() {
  [ ! -f "$undo_file" ] || kill "$(head -n 1 "$undo_file")" 2> /dev/null
  rm -f "$undo_file"
}

# Runs a command later, for the case that highwater cannot heal the fault any more.
arm() {
  disarm
  echo > "$undo_file" || fail "the container could not heal itself: it cannot write to $directory"
  (
    trap 'kill $!; exit' TERM
    sleep "$healed_within_s" &
    wait $!
    sh -c "$1"
    rm -f "$undo_file"
  ) > /dev/null 2>&1 < /dev/null &
  printf '%s\n' "$!" "$1" > "$undo_file"
}

is_stopped() {
  grep -q '^State:[[:space:]]*T' "/proc/$1/status"
}

case $action-$fault in
  inject-stall | inject-stutter)
    stoppable_broker
    arm "kill -CONT $pid"
    kill -STOP "$pid" && echo "sent SIGSTOP to pid $pid"
    ;;
  heal-stall | heal-stutter)
    disarm
    # The container may have been started again.
    pid=$(broker 2> /dev/null) || exit 0
    kill -CONT "$pid"
    ;;
  probe-effect-stall | probe-effect-stutter)
    pid=$(broker) || exit 1
    is_stopped "$pid" || fail "pid $pid is not stopped"
    echo "pid $pid is stopped"
    ;;
  probe-cleared-stall | probe-cleared-stutter)
    pid=$(broker) || exit 1
    if is_stopped "$pid"; then fail "pid $pid is stopped"; fi
    echo "pid $pid runs"
    ;;
  inject-cut | inject-isolate | inject-flap | inject-split | inject-loss) inject_cut ;;
  heal-cut | heal-isolate | heal-flap | heal-split | heal-loss) heal_cut ;;
  probe-effect-cut | probe-effect-isolate | probe-effect-flap | probe-effect-split | probe-effect-loss) probe_cut ;;
  probe-cleared-cut | probe-cleared-isolate | probe-cleared-flap | probe-cleared-split | probe-cleared-loss) probe_no_cut ;;
  check-stall | check-stutter)
    stoppable_broker
    echo "pid $pid, clock $(date +%s)"
    ;;
  check-cut | check-isolate | check-flap | check-split | check-loss)
    check_cut
    echo "nft works, clock $(date +%s)"
    ;;
  clean-*) clean "$directory" ;;
  *) fail "\`$fault\` does not work in pods; use via = \"command\" or \"http\"" ;;
esac
