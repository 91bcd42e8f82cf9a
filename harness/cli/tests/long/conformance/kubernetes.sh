# Kubernetes with one node, and a pod for each node of the cluster (kubernetes.yaml). It needs no registry of images.
node=10.88.0.1
export KUBECONFIG=$lab/kubeconfig KUBECACHEDIR=$lab/cache

# One image for pods, their sandboxes and ephemeral containers, with only the programs that the documentation asks for.
make_image() {
  local root=$lab/image/root
  mkdir -p "$root"/{bin,etc,tmp} && chmod 1777 "$root/tmp"
  cp -L $(type -P sh tini nft grep sed cat cut date id ls readlink rm sleep sort stat tr) "$root/bin/"
  ldd "$root"/bin/* shared/highwater ${KAFKA_HOME:+$JAVA_HOME/lib/libjli.so $JAVA_HOME/lib/server/libjvm.so} |
    sed -n 's,^\s[^/]*\(/[^ ]*\).*,\1,p' | sort -u | xargs cp -L --parents -t "$root"
  # Without it, the loader searches only its default directories.
  cp /etc/ld.so.cache "$root/etc/"
  echo 'hosts: files' > "$root/etc/nsswitch.conf"
  echo 'tcp 6 TCP' > "$root/etc/protocols"
  tar -C "$root" -cf "$lab/image/layer.tar" .
  cat > "$lab/image/config.json" << END
{"architecture": "$(dpkg --print-architecture)", "os": "linux",
 "config": {"Env": ["PATH=/bin"], "Entrypoint": ["tini", "--", "sleep", "infinity"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum < "$lab/image/layer.tar" | cut -c 1-64)"]}}
END
  echo '[{"Config": "config.json", "RepoTags": ["localhost/highwater:1"], "Layers": ["layer.tar"]}]' > "$lab/image/manifest.json"
  tar -C "$lab/image" -cf "$lab/image.tar" manifest.json config.json layer.tar
  rm -r "$lab/image"
}

configure() {
  local token
  token=$(openssl rand -hex 16)
  openssl genrsa -out "$lab/accounts.key" 2048 2> /dev/null
  echo "$token,admin,admin,system:masters" > "$lab/tokens.csv"
  cat > "$KUBECONFIG" << END
apiVersion: v1
kind: Config
current-context: lab
clusters: [{name: lab, cluster: {server: "https://$node:6443", insecure-skip-tls-verify: true}}]
users: [{name: admin, user: {token: "$token"}}]
contexts: [{name: lab, context: {cluster: lab, user: admin}}]
END
  cat > "$lab/containerd.toml" << END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/highwater:1"
restrict_oom_score_adj = true # a lower score needs CAP_SYS_RESOURCE
disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "${CNI_PATH:-/usr/lib/cni}"
conf_dir = "$lab/cni"
END
  cat > "$lab/cni/pods.conflist" << END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "ptp",
 "ipam": {"type": "host-local", "subnet": "10.78.0.0/16", "routes": [{"dst": "0.0.0.0/0"}]}}]}
END
  cat > "$lab/kubelet.yaml" << END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
protectKernelDefaults: true
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
makeIPTablesUtilChains: false
resolvConf: ""
volumePluginDir: /var/lib/kubelet/volume-plugins
imageGCHighThresholdPercent: 100
evictionHard: {nodefs.available: 100Mi}
END
}

# The kubelet requires these values for the whole machine. It reads them from plain files, and the real ones stay as they are.
imitate_kernel_settings() {
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1; do
    echo "${setting#*=}" > "/run/${setting#*/}"
    mount --bind "/run/${setting#*/}" "/proc/sys/${setting%=*}"
  done
}

# Instead of DNS: a hosts file with the newest address of each pod.
publish_names() {
  local -A addresses=([localhost]=127.0.0.1)
  local name address
  kubectl get pods --watch --output 'jsonpath={.metadata.name} {.status.podIP}{"\n"}' | while read -r name address; do
    [ -n "$address" ] || continue
    addresses[$name]=$address
    for name in "${!addresses[@]}"; do printf '%-15s %s\n' "${addresses[$name]}" "$name"; done | sort -k 2 1<> /var/lib/hosts
  done
}

daemon() {
  "$@" > "/var/log/$1.log" 2>&1 &
}

start_kubernetes() {
  hostname lab
  ip route add default via 10.88.0.254
  daemon containerd --config "$lab/containerd.toml"
  daemon etcd --data-dir /var/lib/etcd --unsafe-no-fsync
  daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $node --cert-dir /var/lib/apiserver \
    --token-auth-file "$lab/tokens.csv" --authorization-mode RBAC --service-cluster-ip-range 10.79.0.0/24 \
    --service-account-issuer lab --service-account-key-file "$lab/accounts.key" \
    --service-account-signing-key-file "$lab/accounts.key" --kubelet-preferred-address-types InternalIP
  retry ctr --namespace k8s.io images import "$lab/image.tar"
  retry kubectl get --raw /readyz
  daemon kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
    --controllers statefulset,serviceaccount,garbagecollector,nodelifecycle,endpointslice,root-ca-cert-publisher
  daemon kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
  daemon kubelet --kubeconfig "$KUBECONFIG" --config "$lab/kubelet.yaml" --node-ip $node
  daemon kube-proxy --kubeconfig "$KUBECONFIG" --proxy-mode nftables --conntrack-max-per-core 0 --oom-score-adj 0
  retry kubectl get serviceaccount default
}

start_nodes() {
  mkdir cni
  make_image
  configure
  imitate_kernel_settings
  start_kubernetes
  touch /var/lib/hosts
  while true; do publish_names || sleep 1; done &
  # Apache Kafka runs without root, as in Strimzi, so its cuts need `debug_image`.
  security='{capabilities: {add: [NET_ADMIN]}}' volumes= mounts= number=0
  [ -z "$software" ] || security='{runAsUser: 1001}'
  for directory in $software; do
    volumes+=", {name: software-$((++number)), hostPath: {path: $directory}}"
    mounts+=", {name: software-$number, mountPath: $directory, readOnly: true}"
  done
  sed "s|SHARED|$lab/shared|; s|SECURITY|$security|; s|, VOLUMES|$volumes|; s|, MOUNTS|$mounts|" "$sources/kubernetes.yaml" |
    kubectl apply --filename -
  kubectl="$(type -P kubectl) --kubeconfig $KUBECONFIG --cache-dir $KUBECACHEDIR"
  write_program kubectl "case \" \$* \" in
  *' exec '*) sh $lab/shared/sabotage.sh | $kubectl \"\$@\" ;;
  *) exec $kubectl \"\$@\" ;;
esac"
  # kubectl's own wait can last for ever if the StatefulSet creates a pod of the same name meanwhile.
  write_program restart "set -e
uids() { $kubectl get pod kafka-1 kafka-2 kafka-3 --ignore-not-found --output 'jsonpath={.items[*].metadata.uid}'; }
deleted=\$(uids | tr ' ' '|')
$kubectl delete pod kafka-1 kafka-2 kafka-3 --grace-period 1 --wait=false
while uids | grep -qE \"\$deleted\"; do sleep 0.5; done"
}
