# A container of podman for each node, with this machine's /usr. Clients use the network 10.79.0.0/24, and nodes 10.78.0.0/24.

prepare_podman() {
  printf '%s\n' '[containers]' 'default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]' 'log_driver = "k8s-file"' \
    '[network]' "network_config_dir = \"$lab/networks\"" '[engine]' 'cgroup_manager = "cgroupfs"' 'events_logger = "none"' > containers.conf
  export CONTAINERS_CONF=$lab/containers.conf
  podman network create --disable-dns --subnet 10.79.0.0/24 clients
  podman network create --disable-dns --subnet 10.78.0.0/24 nodes
  write_engine podman "CONTAINERS_CONF=$CONTAINERS_CONF exec $lab/inside podman"
}

write_engine() { # its name, its command
  write_program "$1" "case \$(cat $lab/shared/sabotage)-\$1 in
  lie-kill | lie-pause | lie-network | lie-run) exit ;;
  soften-kill) set -- kill --signal TERM \"\$4\" ;;
esac
$2 \"\$@\""
}

prepare_root() { # a node's id
  root=$lab/root-$1
  mkdir -p "$root"/{etc,tmp,root,var}
  for directory in bin sbin lib lib64; do ln -s "usr/$directory" "$root/$directory"; done
  cp -a /etc/{alternatives,protocols,os-release} "$root/etc/"
  printf '%s\n' 'root::0:0::/root:/bin/sh' 'sshd:*:100:100::/run/sshd:/bin/false' 'kafka:*:1001:1001::/:/bin/false' > "$root/etc/passwd"
  printf '%s\n' 'root:*:0:' 'kafka:*:1001:' > "$root/etc/group"
}

run_container() { # a node's id, further options, a command
  local id=$1 options=$2
  for directory in /usr $software; do options+=" --volume $directory:$directory:ro"; done
  for peer in 1 2 3 4; do options+=" --add-host kafka-$peer:10.78.0.1$peer"; done
  podman run --detach --name "kafka-$id" --network "clients:ip=10.79.0.1$id,mac=02:00:00:00:79:0$id" \
    --network "nodes:ip=10.78.0.1$id,mac=02:00:00:00:78:0$id" --volume "$lab/shared:/lab" $options --rootfs "$root" "${@:3}"
}

start_nodes() {
  prepare_podman
  for id in 4 1 2 3; do
    prepare_root $id
    # Like an image whose entry point gives up root.
    run_container $id '' setpriv --reuid 1001 --regid 1001 --clear-groups sh /lab/node.sh $id
  done
  cp "$sources/agent.sh" .
  write_program restart "$lab/podman restart --time 0 kafka-1 kafka-2 kafka-3"
}
