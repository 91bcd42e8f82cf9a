# Delays or throttles what a host sends to its peers, with tc: a class of HTB, and for `delay` netem below it. Other packets, and those of
# SSH, bypass the class. A queueing discipline that the host's operator has configured is never replaced. Variables, with those of cut.sh:
#   netem    its arguments, for `delay`; bytes_per_second of `rate`

# The kernel numbers its own handles from 8001.
handle() {
  printf '%x:' $(($(echo "$id" | cksum | cut -d ' ' -f 1) % 16384 + 16384))
}

shaped_devices() {
  tc qdisc show | sed -n "s/^qdisc htb $(handle) dev \([^ ]*\) root.*/\1/p"
}

shape_commands() { # a device
  root=$(handle)
  echo "qdisc add dev $1 root handle $root htb"
  echo "class add dev $1 parent $root classid ${root}1 htb rate ${bytes_per_second:-12500000000}bps quantum 60000"
  [ "$fault" != delay ] || echo "qdisc add dev $1 parent ${root}1 netem limit 100000 $netem"
  ipv4="filter add dev $1 parent $root protocol ip prio 1 u32 match ip"
  ipv6="filter add dev $1 parent $root protocol ipv6 prio 2 u32 match ip6"
  for filter in "$ipv4" "$ipv6"; do echo "$filter sport $SSH_PORT 0xffff flowid $root"; done
  for address in $addresses; do
    case $address in *:*) echo "$ipv6 dst $address flowid ${root}1" ;; *) echo "$ipv4 dst $address flowid ${root}1" ;; esac
  done
}

prepare_shape() {
  command -v tc > /dev/null || fail "there is no tc; install iproute2"
  [ "$direction" != in ] || fail "tc delays only what the host sends; use direction = \"out\" or \"both\""
  resolve_peers
  devices=$(for address in $addresses; do ip route get "$address" 2> /dev/null; done | sed -n 's/.* dev \([^ ]*\).*/\1/p' | sort -u)
  # The peers are chosen later.
  [ "$action" != check ] || devices=$(ip -o address show scope global | cut -d ' ' -f 2 | sort -u)
  for device in $devices; do
    if tc qdisc show dev "$device" | grep -vE '^qdisc (ingress|clsact) ' | grep -qvE '^qdisc [^ ]+ 0: '; then
      fail "$device has a configured queueing discipline, which would be lost; remove it, or use via = \"command\""
    fi
  done
}

check_shape() {
  prepare_shape
  rejected=$(shape_commands lo | unshare --net tc -batch - 2>&1) ||
    fail "tc fails on this host ($(echo "$rejected" | sed 1q)); install the kernel modules sch_htb, cls_u32 and, for \`delay\`, sch_netem"
}

inject_shape() {
  prepare_shape
  arm
  for device in $devices; do shape_commands "$device"; done | tc -batch -
}

undo_shape() {
  for device in $(shaped_devices); do tc qdisc del dev "$device" root || return 1; done
}

probe_shape() {
  # A rate that the traffic does not reach has no effect.
  if [ "$fault" = rate ]; then counter='overlimits \([0-9]*\)'; else counter='\([0-9]*\) pkt'; fi
  hits=$(for device in $(shaped_devices); do tc -s class show dev "$device" classid "$(handle)1"; done | sed -n "s/.* $counter .*/\1/p" | sum)
  [ "$hits" != 0 ] || fail "tc has delayed no packet"
  echo "tc has delayed $hits packets"
}

probe_no_shape() {
  [ -z "$(shaped_devices)" ] || fail "the queueing discipline is still there"
  printf 'the queueing discipline is removed; '
}
