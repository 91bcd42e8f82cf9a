# Ends or stops the broker's own process. A signal to a wrapper script would stop nothing, or make its supervisor shut the broker down.

# Prints the pid with the start time of the process, which no later process shares. A zombie has none.
incarnation() { # a pid
  sed -n -E "s/.*\) [^ZX]( [^ ]+){18} ([0-9]+) .*/$1:\2/p" "/proc/$1/stat" 2> /dev/null
}

is_running() { # an incarnation
  [ -n "$1" ] && [ "$(incarnation "${1%:*}")" = "$1" ]
}

is_stopped() { # a pid
  grep -qs '^State:[[:space:]]*T' "/proc/$1/status"
}

check_signals() {
  [ "$pid" != 1 ] ||
    fail "the broker is pid 1, which ignores SIGKILL and SIGSTOP from inside its container; set shareProcessNamespace in the pod, or start the broker with tini"
  kill -0 "$pid" 2> /dev/null || fail "user $(id -u) may not send signals to pid $pid; run the container as the broker's user"
}

check_exit() {
  check_signals
  [ -z "$unit" ] || ! systemctl show --property Transient,RefuseManualStart,LoadState "$unit" | grep -qE '=(yes|masked|not-found)$' ||
    fail "systemctl could not start $unit again: it is transient or masked, or refuses a manual start; use an ordinary unit"
}

inject_exit() {
  signal=KILL
  [ "$fault" != terminate ] || signal=TERM
  [ "$place" != host ] || arm
  # First, because a container ends this shell together with the broker.
  echo "sent SIG$signal to pid $pid"
  kill "-$signal" "$pid" || exit 1
  [ "$place" != host ] || return 0
  # No probe can enter a container that has exited, so the injection itself sees the end of the process.
  for pause_s in 0.05 0.1 0.2 0.5 1 2 4; do
    if is_running "$target"; then sleep "$pause_s"; fi
  done
  probe_exit > /dev/null
}

undo_exit() { true; }

probe_exit() {
  [ -n "$target" ] || fail "no process was ended"
  if is_running "$target"; then fail "pid ${target%:*} still runs"; fi
  echo "pid ${target%:*} has ended"
}

probe_no_exit() {
  if is_running "$target"; then fail "pid ${target%:*} still shuts down"; fi
}

check_stop() { check_signals; }

inject_stop() {
  check_stop
  arm
  kill -STOP "$pid" && echo "sent SIGSTOP to pid $pid"
}

undo_stop() {
  ! is_running "$target" || kill -CONT "${target%:*}"
}

probe_stop() {
  is_running "$target" && is_stopped "${target%:*}" || fail "pid ${target%:*} is not stopped"
  echo "pid ${target%:*} is stopped"
}

probe_no_stop() {
  if is_stopped "$pid" && ! has_other_fault stop; then fail "pid $pid is stopped"; fi
}
