# Acts on a pod of Kubernetes with kubectl. Variables:
#   kubectl      the program with its options; pod; container, or empty for the pod's default one
#   debug_image  of an ephemeral container for cuts; empty: the broker's container makes them
#   peer_lookups  see common.sh; all_pods: those of all nodes with the same `kubectl`
#   grace_s      of `terminate`
#   inner_variables, inner_script  node.sh, for `kubectl exec`
use_private_files "${KUBECONFIG:-} $kubectl $pod"
# An ephemeral container cannot be removed, so it exits after this time. The next cut adds another one.
debug_container_s=3600

# Sets the variables that `read` names. All are empty while the pod does not exist.
read_pod() {
  fields='{.metadata.uid}|{.metadata.deletionTimestamp}|{.metadata.ownerReferences[0].kind}|{.spec.hostNetwork}'
  fields=$fields'|{.status.conditions[?(@.type=="Ready")].status}|{.status.ephemeralContainerStatuses[?(@.state.running)].name}'
  fields=$fields'|{.metadata.annotations.kubectl\.kubernetes\.io/default-container}|{.spec.containers[0].name}{"\n"}'
  fields=$fields'{range .status.containerStatuses[*]}{.name}|{.restartCount}|{.state.running.startedAt}|{.lastState.terminated.exitCode}{"\n"}{end}'
  status=$($kubectl get pod "$pod" --ignore-not-found --output "jsonpath=$fields") || exit 1
  IFS='|' read -r uid deleted owner host_network ready ephemeral default first << END
$status
END
  container=${container:-${default:-$first}}
  IFS='|' read -r _ restarts running earlier_exit << END
$(echo "$status" | grep "^$container|")
END
}

run_in() { # a container, `place` and `action` of node.sh
  printf '%s\n' "$inner_variables" "place=$2 action=$3 peers='$peers'" "$inner_script" |
    $kubectl exec --stdin "$pod" --container "$1" -- sh -s
}

find_debug_container() {
  debug_container=$(echo "$ephemeral" | tr ' ' '\n' | grep '^highwater-' | sed -n '$p')
  [ -n "$debug_container" ]
}

add_debug_container() {
  echo '{"securityContext": {"runAsUser": 0, "runAsNonRoot": false}}' > "$files@$id.json"
  $kubectl debug "$pod" --quiet --profile netadmin --custom "$files@$id.json" --image "$debug_image" \
    --container "highwater-$(date +%s)-$$" -- sh -c "trap exit TERM; sleep $debug_container_s & wait" > /dev/null
  added=$?
  rm -f "$files@$id.json"
  [ "$added" = 0 ] || exit 1
  for pause_s in 0.5 0.5 0.5 0.5 1 1 2 4 8; do
    sleep "$pause_s"
    read_pod
    find_debug_container && return
  done
  fail "the ephemeral container has not started; check \`debug_image\`, and see \`$kubectl describe pod $pod\`"
}

uses_debug_container() {
  [ "$kind" = cut ] && [ -n "$debug_image" ]
}

inside() { # an action
  if uses_debug_container; then
    find_debug_container || add_debug_container
    run_in "$debug_container" network "$1"
  else
    run_in "$container" pod "$1"
  fi
}

require_right() { # a verb, a subresource of the pod or nothing
  [ "$($kubectl auth can-i "$1" "pods/$pod" ${2:+--subresource "$2"})" = yes ] ||
    fail "this account lacks a right; grant it the verb $1 on pods${2:+/$2}"
}

add_pod_addresses() {
  add_peer_addresses --output 'jsonpath={range .status.podIPs[*]},{.ip}{end}'
}

# Prints an entry for each pod that exists: its name, its uid, and the time of its deletion if it is being deleted.
list_pods() {
  entry='{{.metadata.name}},{{.metadata.uid}},{{or .metadata.deletionTimestamp ""}} '
  $kubectl get pod $all_pods --ignore-not-found --output "go-template={{if .items}}{{range .items}}$entry{{end}}{{else if .metadata.uid}}$entry{{end}}"
}

# Prints the uids of the pods that highwater has deleted. Each is recorded before its deletion, so an earlier list shows no further one.
own_deletions() {
  cat "$directory"/*@deleted-*.record 2> /dev/null || true
}

# The last request before a fault, because an operator may have begun a rolling update since the run has decided on it.
require_no_replacement() {
  listed=$(list_pods) || exit 1
  for entry in $listed; do
    rest=${entry#*,}
    [ -z "${rest#*,}" ] || own_deletions | grep -qx "${rest%,*}" ||
      fail "nothing was done, because the pod ${entry%%,*} is being deleted"
    [ "${entry%%,*}" != "$pod" ] || [ "${rest%,*}" = "$uid" ] || fail "nothing was done, because the pod $pod was replaced"
  done
}

delete_pod() { # options. Waiting would need the verbs list and watch
  deletion=$files@deleted-$uid.record
  echo "$uid" > "$deletion" || fail "cannot record the fault: $directory is not writable"
  $kubectl delete pod "$pod" --wait=false "$@" && return
  rm -f "$deletion"
  return 1
}

has_stable_name() {
  case $owner in '' | ReplicaSet | DaemonSet | Job | Node) false ;; *) true ;; esac
}

# Refuses a fault that would hit anything but the node, or destroy its data. Sets storage and identity.
identify() {
  [ -n "$uid" ] || fail "there is no pod $pod; correct \`pod\` and \`namespace\` in [[target.node]]"
  found=$(run_in "$container" pod identify) || exit 1
  storage=${found%% *}
  identity=${found#* }
  case $fault-$storage in
    kill-container | crash-loop-container | terminate-container | terminate-pod)
      fail "the log directory would be deleted together with the $storage; put it on a persistent volume"
      ;;
  esac
  case $kind in
    exit) has_stable_name || fail "no controller would create the pod again with its name; use a StatefulSet" ;;
    cut)
      [ "$host_network" != true ] || fail "the pod uses the network of its node, so a cut would hit other pods; use faults on processes"
      add_pod_addresses
      ;;
  esac
}

check() {
  identify
  [ "$ready" = True ] || fail "the pod is not ready; see \`$kubectl describe pod $pod\`"
  [ "$kind" != exit ] || require_right delete
  if uses_debug_container; then require_right patch ephemeralcontainers; fi
  delete_old_records
  if [ "$fault" = terminate ] || uses_debug_container; then printf '%s' "$identity"; fi
  [ "$fault" = terminate ] || inside check
}

# `kubectl delete --force` is no crash: the kubelet sends SIGTERM first.
crash() {
  printed=$(inside inject 2>&1)
  case $?-$printed in
    0-* | 137-*'sent SIGKILL'*) record crashed "$(echo "$printed" | grep -v 'exit code 137' | sed -n '$p')" ;;
    *) fail "$printed" ;;
  esac
}

inject() {
  if [ "$fault" = crash-loop ] && [ -n "$(recorded uid)" ] && ! (identify) 2> /dev/null; then
    echo "not killed again: the broker has not opened its log directory yet"
    return
  fi
  if [ -z "$uid" ] || [ "$uid" != "$(recorded uid)" ]; then
    identify
    require_no_replacement
    [ -z "$(recorded withdrawn)" ] || fail "nothing was done, because the run has withdrawn the fault"
    record uid "$uid"
    record restarts "$restarts"
    record storage "$storage"
  elif [ "$kind" = cut ]; then
    add_pod_addresses
  fi
  case $fault in
    terminate) delete_pod --grace-period "$((grace_s > 0 ? grace_s : 1))" ;;
    kill | crash-loop) crash ;;
    *) inside inject ;;
  esac
}

is_same_container() {
  [ -n "$running" ] && [ "$uid $restarts" = "$(recorded uid) $(recorded restarts)" ]
}

probe_effect() {
  case $fault in
    kill | crash-loop) echo "$(recorded crashed), which has ended" ;;
    terminate)
      if is_same_container; then fail "the container still runs"; fi
      echo "the container has exited"
      ;;
    *) inside probe-effect ;;
  esac
}

record_restarts() {
  [ -n "$uid" ] && [ "$uid" = "$(recorded uid)" ] || return 0
  count=$((${restarts:-0} - $(recorded restarts)))
  [ "$count" -le 0 ] || record restart "restarts of the container by the kubelet: $count"
}

# From its second exit on, the kubelet delays the start of a container by up to five minutes. A new pod starts at once, and has no rules.
replace_pod() {
  [ "$(recorded storage)" = volume ] && has_stable_name && delete_pod && record replaced yes
}

# For a pod that has replaced the recorded one. `kubectl exec` finds a pod by its name, so a slow injection may have reached this one.
may_have_fault() {
  if uses_debug_container; then find_debug_container; else [ -n "$running" ]; fi
}

heal() {
  record_restarts
  [ -n "$uid" ] && [ -z "$deleted" ] || return 0
  if [ -z "$running" ] && [ -n "$earlier_exit" ] && replace_pod; then return; fi
  injected_into=$(recorded uid)
  [ "$uid" = "${injected_into:-$uid}" ] || may_have_fault || return 0
  case $kind in
    exit) if is_same_container && inside is-abandoned 2> /dev/null; then replace_pod; fi ;;
    stop) [ -z "$running" ] || inside heal ;;
    cut)
      [ -n "$running" ] || uses_debug_container ||
        fail "the container does not run, so its rules cannot be removed yet; they expire $healed_within_s s after the injection"
      inside heal
      ;;
  esac
}

probe_cleared() {
  [ -n "$running" ] && [ -z "$deleted" ] && [ "$ready" = True ] || fail "the pod is not ready; see \`$kubectl describe pod $pod\`"
  record_restarts
  if uses_debug_container; then
    if [ "$uid" = "$(recorded uid)" ] || may_have_fault; then inside probe-cleared || exit 1; fi
    state=$(run_in "$container" pod identify) || exit 1
    state=${state#* }
  else
    state=$(inside probe-cleared) || exit 1
  fi
  case $state in *'in a new container'*) ! is_same_container || fail "the pod's status does not show the restart yet" ;; esac
  restart=$(recorded restart)
  printf '%s' "$state${restart:+; $restart}"
  if [ -n "$(recorded replaced)" ]; then
    echo "; highwater deleted the pod, because the kubelet did not restart the broker at once"
  elif [ -n "$(recorded uid)" ] && [ "$uid" != "$(recorded uid)" ]; then
    echo "; the pod's controller has created it again"
  fi
}

clean() {
  if find_debug_container; then run_in "$debug_container" network clean || exit 1; fi
  [ -n "$running" ] ||
    fail "the broker's container does not run; Kubernetes starts it, and cuts expire by themselves: repeat this command when the pod is ready"
  run_in "$container" pod clean && delete_old_records
}

case $kind in
  exit | stop | cut) ;;
  *) fail "\`$fault\` does not work in pods; use via = \"command\" or \"http\"" ;;
esac
case $action in list | withdraw) ;; *) read_pod ;; esac
case $action in
  list) list_pods && echo && own_deletions ;;
  withdraw) record withdrawn yes ;;
  check) check ;;
  inject) inject ;;
  probe-effect) probe_effect ;;
  heal) heal ;;
  probe-cleared) probe_cleared ;;
  clean) clean ;;
esac
