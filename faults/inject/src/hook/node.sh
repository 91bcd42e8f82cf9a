# Acts on a broker where it runs. The scripts before this one define check_, inject_, undo_, probe_ and probe_no_ for each kind of fault.
#   place    host (as root), pod (the broker's container), or network (another container of its pod, which does not see the broker)
if [ "$place" = host ]; then
  # Tests set the directory.
  files=${HIGHWATER_DIRECTORY:-/run}/highwater-$node_id
else
  # It belongs to the pod, so it outlasts a restart of the container, and it is writable with a read-only root file system.
  files=/dev/shm/highwater-$place
  # `kubectl exec` does not use the pod's network.
  SSH_PORT=
  CLIENTS=
fi
PATH=$PATH:/usr/sbin:/sbin
# The incarnation of the broker at the injection.
target=$(recorded target)

of_unit() { # a property
  [ -z "$unit" ] || systemctl show --property "$1" --value "$unit"
}

# It differs for each container of a pod. The pod's status shows a restart only some seconds later.
root_mount() {
  [ "$place" != pod ] || sed 1q /proc/self/mountinfo
}

is_in_new_container() {
  [ -n "$target" ] && [ "$(root_mount)" != "$(recorded root)" ]
}

disarm() {
  if [ -f "$files@$id.undo" ] && read -r _ timer < "$files@$id.undo" && is_running "$timer"; then kill "${timer%:*}"; fi
  rm -f "$files@$id.undo"
}

# Undoes the fault later, for the case that highwater cannot do it any more.
arm() {
  disarm
  [ -n "$unit" ] || undo_pauses_s=
  (
    trap '' HUP
    trap 'kill $!; exit' TERM
    undo=undo_$kind
    for pause_s in "$healed_within_s" $undo_pauses_s; do
      sleep "$pause_s" 9>&- &
      wait $!
      exec 9>&-
      ($undo) && undo=true && (start_broker)
      undone=$?
    done
    [ "$undone" != 0 ] || rm -f "$files@$id.undo" "$files@$id.record"
  ) > /dev/null 2>&1 < /dev/null &
  echo "$fault $(incarnation $!)" > "$files@$id.undo" || fail "cannot arm the undo: ${files%/*} is not writable"
}

# Whether the unit is still the one whose broker has ended or shuts down. `systemctl start` would do nothing then.
has_outlasted_broker() {
  [ "$(of_unit InvocationID)" = "$(recorded invocation)" ] || return 1
  if is_running "$target"; then [ "$kind" = exit ]; else ! find_broker; fi
}

# Leaves a broker alone that runs or is starting.
start_broker() {
  [ -n "$unit" ] && ! has_other_fault exit || return 0
  case $(of_unit SubState) in
    dead | failed | exited | auto-restart) ;;
    *) has_outlasted_broker || return 0 ;;
  esac
  record started yes
  # Otherwise systemd refuses the start after StartLimitBurst of them.
  systemctl reset-failed "$unit" 2> /dev/null
  systemctl restart --no-block "$unit"
}

# Records a restart that highwater has not asked for, once for each injection.
record_restart() {
  [ -n "$target" ] && [ "$(recorded compared)" != "$target" ] && [ "$(recorded started)" = no ] && ! is_running "$target" || return 0
  if is_in_new_container; then return; fi
  record compared "$target"
  restarts=$(($(of_unit NRestarts) + 0 - $(recorded restarts)))
  if [ "$restarts" -gt 0 ]; then
    record restart "restarts by systemd during the fault: $restarts"
  elif find_broker; then
    record restart "a supervisor had started pid $pid before the end of the fault"
  elif [ "$kind" != exit ]; then
    record restart "pid ${target%:*} exited during the fault"
  fi
}

identify() {
  pid=
  identity=
  [ "$place" != network ] || return 0
  require_broker
  case $kind in cut | shape) require_only_node ;; esac
}

inject() {
  if [ "$fault" = crash-loop ] && [ -n "$target" ] && ! find_broker; then
    echo "not killed again: the broker has not opened its log directory yet"
    return
  elif [ "$kind" != exit ] && is_running "$target"; then
    pid=${target%:*}
  elif [ "$kind" != exit ] && [ "$kind" != stop ] && has_other_fault exit; then
    # That fault has identified the broker.
    pid=
  else
    identify
  fi
  # After a refusal, `heal` must find no target that it would restart.
  [ "$kind" != exit ] || check_exit
  target=${pid:+$(incarnation "$pid")}
  record target "$target"
  record invocation "$(of_unit InvocationID)"
  record restarts "$(($(of_unit NRestarts) + 0))"
  record root "$(root_mount)"
  record started no
  "inject_$kind"
}

heal() {
  target=$(recorded target)
  "undo_$kind" && record_restart && start_broker && disarm
}

probe_cleared() {
  if [ "$place" = network ] || has_other_fault exit; then
    pid=
    state='the broker was not checked'
  else
    find_broker || fail "$not_found${unit:+; the unit is $(of_unit SubState), see \`journalctl --unit $unit\`}"
    state="pid $pid runs"
    if is_in_new_container; then state="$state in a new container"; fi
  fi
  "probe_no_$kind"
  [ "$kind" = exit ] || record_restart
  restart=$(recorded restart)
  [ "$place" = network ] || echo "$state${restart:+; $restart}"
}

# How long the log directory of a pod lasts: as long as the container, the pod, or a volume.
storage() {
  lifetime=container
  while read -r _ _ _ source mount_point details; do
    case $log_directory/ in "$mount_point"/*) ;; *) continue ;; esac
    case "$source $details" in
      *kubernetes.io~empty-dir* | *' - tmpfs '*) lifetime=pod ;;
      # A VOLUME of the image.
      */containers/*/volumes/*) lifetime=container ;;
      *) lifetime=volume ;;
    esac
  done < /proc/self/mountinfo
  if [ -n "$log_directory" ]; then echo "$lifetime"; else echo unknown; fi
}

check() {
  identify
  [ -w "${files%/*}" ] || fail "the undo could not be armed: ${files%/*} is not writable"
  "check_$kind"
  delete_old_records
  printf '%s' "$identity, clock $(date +%s)"
  [ "$place" != host ] || echo ", addresses $(own_addresses | tr '\n' ';')"
}

case $kind in
  exit | stop | cut | shape | full) ;;
  *) fail "\`$fault\` does not work over SSH; use via = \"command\" or \"http\"" ;;
esac
case $action in
  identify) identify && echo "$(storage) $identity" ;;
  check) check ;;
  inject) inject ;;
  probe-effect) "probe_$kind" ;;
  heal) heal ;;
  probe-cleared) probe_cleared ;;
  clean) heal_all ;;
  # For a pod whose container keeps running without its broker.
  is-abandoned) [ -n "$target" ] && ! is_running "$target" && ! is_in_new_container && [ -z "$(candidates)" ] ;;
esac
