#!/bin/bash
# Runs three brokers and a controller until its input is closed:  lab.sh systemd|podman|docker|kubernetes
# The caller has a network namespace of its own, and has prepared the current directory (lab.rs). The lab adds namespaces for mounts, pids
# and control groups, so it changes nothing on the machine. `./inside COMMAND` runs a command in them; `./restart` restarts the brokers.
set -euo pipefail
sources=$(dirname "$(realpath "$0")")
lab=$PWD

retry() {
  for _ in $(seq 300); do
    "$@" > /dev/null 2>&1 && return 0
    sleep 0.5
  done
  "$@"
}

write_program() { # its name, its commands
  printf '#!/bin/sh\n%s\n' "$2" > "$lab/$1"
  chmod +x "$lab/$1"
}

has_only_cgroup_v2() {
  [ -f /sys/fs/cgroup/cgroup.controllers ]
}

# With cgroup v1, below those of the caller, whose limits still apply. With v2, only a group without processes passes controllers on.
enter_cgroups() {
  if has_only_cgroup_v2; then
    own=/sys/fs/cgroup/highwater-lab-$$
    mkdir -p "$own/lab" && echo "$own" >> cgroups
    echo "$BASHPID" > "$own/cgroup.procs"
    return
  fi
  while IFS=: read -r _ name path; do
    name=${name#name=}
    parent=/sys/fs/cgroup/${name:-unified}${path%/}
    [ -d "$parent" ] || continue
    own=$parent/highwater-lab-$$
    mkdir "$own" && echo "$own" >> cgroups
    [ "$name" != cpuset ] || for file in cpus mems; do cat "$parent/cpuset.$file" > "$own/cpuset.$file"; done
    echo "$BASHPID" > "$own/cgroup.procs"
  done <<< "$(cat /proc/self/cgroup)"
}

# For the lab's containers. Its own processes have left the root of its cgroup namespace.
delegate_controllers() {
  sed -E 's/(\w+)/+\1/g' /sys/fs/cgroup/cgroup.controllers > /sys/fs/cgroup/cgroup.subtree_control
}

# With cgroup v1, a frozen process does not exit on SIGKILL.
thaw() {
  has_only_cgroup_v2 || find /sys/fs/cgroup/freezer -name freezer.state -exec sh -c 'echo THAWED > "$0"' {} ';'
}

make_mounts_private() {
  hierarchies=$(grep -E ' /sys/fs/cgroup\S* cgroup' /proc/mounts)
  umount -R /sys/fs/cgroup
  mount -t sysfs -o ro sysfs /sys
  mount -t tmpfs tmpfs /sys/fs/cgroup
  while read -r _ target type options _; do
    mkdir -p "$target" && mount -t "$type" -o "$options" cgroup "$target"
  done <<< "$hierarchies"
  mkdir lib log
  mount -t tmpfs tmpfs /run
  mount -t tmpfs tmpfs /dev/shm
  mount --bind lib /var/lib
  mount --bind log /var/log
  for target in vm kernel fs; do mount --bind -o ro "/proc/sys/$target" "/proc/sys/$target"; done
  mount --make-rshared /
}

if [ $$ = 1 ]; then
  make_mounts_private
  ! has_only_cgroup_v2 || delegate_controllers
  trap thaw EXIT
  cp "$sources"/{node,sabotage}.sh shared/
  chmod -R a+rwX shared
  # Directories of this machine that the nodes see at the same paths.
  software=${KAFKA_HOME:+$KAFKA_HOME $JAVA_HOME $(find /etc -maxdepth 1 -name 'java*')}
  source "$sources/$1.sh"
  start_nodes < /dev/null
  touch started
  cat > /dev/null
else
  if [ -n "${KAFKA_HOME:-}" ]; then
    JAVA_HOME=$(dirname "$(dirname "$(realpath "$(type -P java)")")")
    export JAVA_HOME
  fi
  echo "KAFKA_HOME=${KAFKA_HOME:-} JAVA_HOME=${JAVA_HOME:-}" > shared/environment
  trap 'while read -r own; do retry find "$own" -depth -type d -delete; done < cgroups' EXIT
  (
    enter_cgroups
    namespaces=/proc/$BASHPID/ns
    groups=$(xargs < cgroups) leave_root=:
    if has_only_cgroup_v2; then groups+=/lab leave_root="echo 0 > $groups/cgroup.procs"; fi
    write_program inside "for group in $groups; do echo \$\$ > \$group/cgroup.procs; done
exec nsenter --target $BASHPID --net --mount --uts --ipc --cgroup --pid=$namespaces/pid_for_children \"\$@\""
    exec unshare --cgroup sh -c "$leave_root"' && exec "$@"' sh \
      unshare --mount --uts --ipc --pid --fork --kill-child --mount-proc bash "$0" "$1"
  )
fi
