# Acts on a container with docker or podman. The lines before this one set the variables:
#   action   inject, heal, probe-effect, probe-cleared, check (before a run) or clean (after a killed one)
#   fault    its name; id: a text that no other fault has
#   program, container
#   healed_within_s after this time, a process on this machine undoes the fault
#   grace_s  of `terminate`
#   how, connections  of `isolate`
set -u
directory=${TMPDIR:-/tmp}
# Exists while the fault is in effect. Its first line has the fault, its grace period and the start time of the container; the others have
# the networks. No name of a container has an @.
armed=$directory/highwater-$container@$id

fail() {
  echo "$1" >&2
  exit 1
}

state() {
  $program inspect --format '{{.State.Status}}' "$container"
}

started_at() {
  $program inspect --format '{{.State.StartedAt}}' "$container"
}

is() { # the wanted state
  now=$(state) || exit 1
  [ "$now" = "$1" ] || fail "the container is $now"
  echo "the container is $now"
}

networks() { # with the address and the aliases of the container
  $program inspect --format '{{range $name, $one := .NetworkSettings.Networks}}{{$name}} {{or $one.IPAddress "-"}} {{join $one.Aliases " "}}{{println}}{{end}}' "$container" | grep .
}

reconnect() {
  full_id=$($program inspect --format '{{.Id}}' "$container") || return 1
  sed 1d "$armed" | while read -r name address aliases; do
    # An earlier attempt may have connected some.
    if networks | grep -q "^$name "; then continue; fi
    options=
    for alias in $aliases; do
      # The engine adds a part of the id itself.
      case $full_id in "$alias"*) ;; *) options="$options --alias $alias" ;; esac
    done
    # Docker allows a certain address only in networks with a configured subnet.
    $program network connect --ip "$address" $options "$name" "$container" 2> /dev/null ||
      $program network connect $options "$name" "$container" || exit 1
  done
}

check_connected() {
  networks > /dev/null ||
    fail "the container has no network, and this machine has no record of the one that it had; use \`$program network connect\`"
}

restart() {
  # `kill` returns before the container has exited, and until then `start` does nothing.
  if [ -e "$armed" ] && read -r _ grace_s started < "$armed" && [ "$started" = "$(started_at)" ]; then
    $program stop -t "$grace_s" "$container" > /dev/null || return 1
  fi
  $program start "$container"
}

undo() {
  case $fault in
    stall | stutter)
      now=$(state) || return 1
      [ "$now" != paused ] || $program unpause "$container"
      ;;
    isolate) if [ -e "$armed" ]; then reconnect; else check_connected; fi ;;
    *) restart ;;
  esac && rm -f "$armed"
}

# Undoes the fault later, for the case that highwater cannot do it any more.
arm() {
  started=$(started_at) || exit 1
  printf '%s\n' "$fault ${grace_s:-0} $started" "$(networks)" > "$armed"
  [ -e "$armed" ] || fail "this machine could not undo the fault later: it cannot write to $directory"
  (
    while [ "$healed_within_s" -gt 0 ]; do
      sleep 1
      [ -e "$armed" ] || exit
      healed_within_s=$((healed_within_s - 1))
    done
    undo
  ) > /dev/null 2>&1 < /dev/null &
}

check_networks() {
  [ "$how-$connections" = drop-all ] || fail "on containers, \`isolate\` works only with how = \"drop\" and connections = \"all\""
  case $(networks) in
    '') fail "the container has no network from which it could be disconnected" ;;
    'host '*) fail "the container uses the host's network; give it one of its own, or reach the host with via = \"ssh\"" ;;
  esac
}

case $action-$fault in
  inject-kill | inject-crash-loop) arm && $program kill --signal KILL "$container" ;;
  inject-terminate) arm && $program stop -t "$grace_s" "$container" ;;
  inject-stall | inject-stutter) arm && $program pause "$container" ;;
  inject-isolate)
    check_networks
    arm
    sed 1d "$armed" | while read -r name _; do
      $program network disconnect "$name" "$container" || exit 1
      echo "disconnected from $name"
    done
    ;;
  heal-*) undo ;;
  probe-effect-kill | probe-effect-crash-loop) is exited ;;
  probe-effect-terminate)
    is exited
    [ "$($program inspect --format '{{.State.ExitCode}}' "$container")" != 137 ] || echo "it still ran after $grace_s s, and was killed"
    ;;
  probe-effect-stall | probe-effect-stutter) is paused ;;
  probe-effect-isolate)
    if networks; then fail "the container is connected"; fi
    echo "the container has no network"
    ;;
  probe-cleared-isolate) networks || fail "the container has no network" ;;
  probe-cleared-*) is running ;;
  check-kill | check-crash-loop | check-terminate | check-stall | check-stutter) is running ;;
  check-isolate)
    check_networks
    is running
    ;;
  clean-*)
    for armed in "$directory/highwater-$container@"*; do
      # Every user can create files there.
      [ -O "$armed" ] && read -r fault _ < "$armed" || continue
      undo > /dev/null || fail "\`$fault\` could not be undone"
      echo "healed: $fault"
    done
    # A run on another machine has its files there.
    now=$(state) || exit 1
    case $now in
      paused) $program unpause "$container" > /dev/null && echo "healed: it was paused" ;;
      exited | stopped) $program start "$container" > /dev/null && echo "healed: it had exited" ;;
    esac && check_connected
    ;;
  *) fail "\`$fault\` does not work on containers; use via = \"command\" or \"http\"" ;;
esac
