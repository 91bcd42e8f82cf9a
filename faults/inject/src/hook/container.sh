# Acts on a container with docker or podman. Variables:
#   program, container
#   grace_s  of `terminate`
#   debug_image  of the helper containers for cuts; empty: the broker's container makes them
#   peer_lookups  see common.sh
#   inner_variables, inner_script  the functions of identity.sh and cut.sh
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

# Calls a function of cut.sh in the container's network namespace. This script arms the undo.
in_network() {
  printf '%s\n' "$inner_variables" "id=$id peers='$peers' SSH_PORT= CLIENTS= PATH=\$PATH:/usr/sbin:/sbin" "$inner_script" "arm() { :; }; $1" |
    if [ -n "$debug_image" ]; then
      $program run --rm --interactive --pull never --network "container:$container" --user 0 \
        --cap-drop ALL --cap-add NET_ADMIN --cap-add NET_RAW --entrypoint sh "$debug_image" -s
    else
      $program exec --interactive --user 0 "$container" sh -s
    fi
}

# The namespace and its rules end with the container.
has_network() {
  [ "$state" = running ] || [ "$state" = paused ]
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
  elif has_network; then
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
    cut) ! has_network || in_network undo_cut ;;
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
  echo "$fault $$" > "$files@$id.undo" || exit 1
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
  mode=$($program inspect --format '{{.HostConfig.NetworkMode}}' "$container") || exit 1
  case $mode in
    host | container:* | ns:*)
      fail "the container shares its network ($mode), so a cut would hit other programs; give it one of its own, or use faults on processes"
      ;;
  esac
}

check() {
  check_fault
  delete_old_records
  identify || exit 1
  [ "$kind" = cut ] || return 0
  [ -z "$debug_image" ] || $program image inspect "$debug_image" > /dev/null 2>&1 ||
    fail "$program has no image $debug_image; pull it, or build it with the helper-image.sh that \`highwater init\` writes"
  in_network check_cut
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
    *)
      add_peer_addresses --format '{{range .NetworkSettings.Networks}},{{.IPAddress}},{{.GlobalIPv6Address}}{{end}}'
      in_network inject_cut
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
    cut) in_network probe_cut ;;
  esac
}

probe_cleared() {
  [ "$kind" != cut ] || ! has_network || in_network probe_no_cut || exit 1
  has_other_fault exit || has_other_fault stop || is running
  record_restart
  restart=$(recorded restart)
  echo "${restart:+; $restart}"
}

clean() {
  heal_all
  # A run on another machine has its files there. Its cuts expire in the kernel.
  inspect
  case $state in
    paused) $program unpause "$container" > /dev/null && echo "healed: it was paused" ;;
    exited) $program start "$container" > /dev/null && echo "healed: it had exited" ;;
  esac
}

case $kind in
  exit | stop | cut) ;;
  *) fail "\`$fault\` does not work on containers; use via = \"command\" or \"http\"" ;;
esac
case $action in
  check) inspect && check ;;
  inject) inspect && inject ;;
  probe-effect) inspect && probe_effect ;;
  heal) heal ;;
  probe-cleared) inspect && probe_cleared ;;
  clean) clean ;;
esac
