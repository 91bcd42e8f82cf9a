# Acts on a container with docker or podman. Variables:
#   program, container
#   grace_s  of `terminate`
#   how, connections  of `isolate`
#   inner_variables, inner_script  identity.sh, for `exec`
# The lines of the undo file after the first one have the container's networks.
use_private_files "${DOCKER_HOST:-} $program $container"

# Sets the variables that `read` names.
inspect() {
  status=$($program inspect --format '{{.Id}} {{.State.Status}} {{.State.ExitCode}} {{.HostConfig.AutoRemove}} {{.State.StartedAt}}' "$container") || exit 1
  read -r full_id state exit_code is_removed_at_exit started_at << END
$status
END
  # podman reports this until it has cleaned up after the exit.
  [ "$state" != stopped ] || state=exited
}

is() { # the expected state
  [ "$state" = "$1" ] || fail "the container is $state"
  printf '%s' "the container is $state"
}

networks() { # with the IP address, the MAC address and the aliases of the container
  $program inspect --format '{{range $name, $one := .NetworkSettings.Networks}}{{$name}} {{or $one.IPAddress "-"}} {{or $one.MacAddress "-"}} {{join $one.Aliases " "}}{{println}}{{end}}' "$container" | grep .
}

reconnect() {
  sed 1d "$files@$id.undo" | while read -r name address mac_address aliases; do
    # An earlier attempt may have connected some.
    if networks | grep -q "^$name "; then continue; fi
    options=
    for alias in $aliases; do
      # The engine adds a part of the id itself.
      case $full_id in "$alias"*) ;; *) options="$options --alias $alias" ;; esac
    done
    # Peers send to the former MAC address until their ARP entries expire, for up to a minute.
    # Docker has no option for it, and allows a certain IP address only in networks with a configured subnet.
    $program network connect --ip "$address" --mac-address "$mac_address" $options "$name" "$container" 2> /dev/null ||
      $program network connect --ip "$address" $options "$name" "$container" 2> /dev/null ||
      $program network connect $options "$name" "$container" || exit 1
  done
}

check_connected() {
  networks > /dev/null ||
    fail "the container has no network, and this machine has no record of the one that it had; use \`$program network connect\`"
}

is_restarted() {
  [ "$started_at" != "$(recorded started_at)" ]
}

record_restart() {
  if [ "$(recorded started)" = no ] && is_restarted; then
    record restart "its restart policy or a supervisor started it at $started_at, before the end of the fault"
  fi
}

# Leaves a container alone that runs.
start() {
  if has_other_fault exit; then return; fi
  if [ "$kind-$state" = exit-running ] && ! is_restarted; then
    # `kill` returns before the container has exited, and until then `start` does nothing.
    $program stop -t "$(recorded grace_s)" "$container" > /dev/null || return 1
  elif [ "$state" = running ] || [ "$state" = paused ]; then
    return
  fi
  [ "$kind" = exit ] || record restart "it exited with code $exit_code during the fault"
  record started yes
  $program start "$container"
}

undo() {
  inspect
  record_restart
  case $kind in
    stop) [ "$state" != paused ] || $program unpause "$container" ;;
    cut) if [ -e "$files@$id.undo" ]; then reconnect; else check_connected; fi ;;
  esac && start
}

heal() {
  undo && rm -f "$files@$id.undo"
}

# Undoes the fault later, for the case that highwater cannot do it any more.
arm() {
  record container "$full_id"
  record started_at "$started_at"
  record started no
  record grace_s "${grace_s:-0}"
  printf '%s\n' "$fault $$" "${connected:-}" > "$files@$id.undo" || exit 1
  [ "$kind" = exit ] || undo_pauses_s=
  (
    trap '' HUP
    for pause_s in "$healed_within_s" $undo_pauses_s; do
      while [ "$pause_s" -gt 0 ]; do
        sleep 1
        read -r _ armed_by < "$files@$id.undo" && [ "$armed_by" = $$ ] || exit
        pause_s=$((pause_s - 1))
      done
      (undo)
      undone=$?
    done
    [ "$undone" != 0 ] || rm -f "$files@$id.undo" "$files@$id.record"
  ) > /dev/null 2>&1 < /dev/null &
}

identify() {
  is running > /dev/null
  printf '%s\n' "$inner_variables" "$inner_script" 'require_broker; require_only_node; echo "$identity"' |
    $program exec --interactive "$container" sh -s
}

check_fault() {
  [ "$kind-$is_removed_at_exit" != exit-true ] || fail "the container would be removed when it exits; create it without --rm"
  [ "$kind" = cut ] || return 0
  [ "$how-$connections" = drop-all ] || fail "on containers, \`isolate\` works only with how = \"drop\" and connections = \"all\""
  connected=$(networks)
  case $connected in
    '') fail "the container has no network from which it could be disconnected" ;;
    'host '*) fail "the container uses the host's network; give it one of its own, or reach the host with via = \"ssh\"" ;;
  esac
}

inject() {
  check_fault
  # No command runs in a container that an earlier injection has paused or ended, but that one has identified it.
  [ "$full_id" = "$(recorded container)" ] || has_other_fault stop || has_other_fault exit || identify > /dev/null || exit 1
  arm
  case $fault in
    kill | crash-loop) $program kill --signal KILL "$container" ;;
    terminate) $program stop -t "$grace_s" "$container" ;;
    stall | stutter) $program pause "$container" ;;
    isolate)
      echo "$connected" | while read -r name _; do
        $program network disconnect "$name" "$container" || exit 1
        echo "disconnected from $name"
      done
      ;;
  esac
}

probe_effect() {
  case $kind in
    exit)
      if is_restarted; then printf 'the container has exited, and was started again'; else is exited; fi
      [ "$fault-$exit_code" != terminate-137 ] || echo "; it still ran after $grace_s s, and was killed"
      ;;
    stop) is paused ;;
    cut)
      if networks; then fail "the container is connected"; fi
      echo "the container has no network"
      ;;
  esac
}

probe_cleared() {
  [ "$kind" != cut ] || check_connected
  has_other_fault exit || has_other_fault stop || is running
  record_restart
  restart=$(recorded restart)
  echo "${restart:+; $restart}"
}

clean() {
  heal_all
  # A run on another machine has its files there.
  inspect
  case $state in
    paused) $program unpause "$container" > /dev/null && echo "healed: it was paused" ;;
    exited) $program start "$container" > /dev/null && echo "healed: it had exited" ;;
  esac && check_connected
}

case $kind-$fault in
  exit-* | stop-* | cut-isolate) ;;
  *) fail "\`$fault\` does not work on containers; use via = \"command\" or \"http\"" ;;
esac
case $action in
  check) inspect && check_fault && delete_old_records && identify ;;
  inject) inspect && inject ;;
  probe-effect) inspect && probe_effect ;;
  heal) heal ;;
  probe-cleared) inspect && probe_cleared ;;
  clean) clean ;;
esac
