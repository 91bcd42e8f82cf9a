# Cuts a node off with nftables, or drops a share of its packets, in a table of its own. The scripts after this one define fail, arm and disarm, and SSH_PORT, which no cut
# may hit, and CLIENTS, the address of the clients. Further variables:
#   id       a text that no other fault has
#   peers    the other side of a cut: hosts, and `clients`; empty: everybody
#   direction, how, connections  of a cut; percent of `loss`
table=highwater_$id
# TCP learns at once that a packet was dropped on its way out, which is not how a network loses it.
[ "$fault" != loss ] || direction=in
# Without DNS, Kerberos and LDAP, many hosts let nobody log in to heal the fault.
login_ports='{ 53, 88, 389, 636 }'

addresses() { # of a peer
  if [ "$1" != clients ]; then
    getent ahosts "$1" | cut -d ' ' -f 1 | sort -u | grep . || fail "this host cannot resolve $1; correct \`host\` in [[target.node]]"
  elif [ -n "$CLIENTS" ]; then
    echo "$CLIENTS"
  else
    fail "the address of the clients is not known here, so they cannot be cut off; use other peers"
  fi
}

cut_rules() { # a chain's hook, the word for the other side's address
  echo "chain $1 { type filter hook $1 priority -300; policy accept;"
  case $1 in
    input) echo "iif lo accept; ${SSH_PORT:+tcp dport $SSH_PORT accept; tcp sport $login_ports accept; udp sport $login_ports accept;}" ;;
    output) echo "oif lo accept; ${SSH_PORT:+tcp sport $SSH_PORT accept; tcp dport $login_ports accept; udp dport $login_ports accept;}" ;;
  esac
  verdict='counter drop'
  [ "$how" != reject ] || verdict='meta l4proto tcp counter reject with tcp reset'
  [ "$fault" != loss ] || verdict="meta l4proto tcp numgen random mod 100 < $percent counter drop"
  [ -n "$peers" ] || echo "$verdict;"
  for peer in $peers; do
    found=$(addresses "$peer") || exit 1
    for address in $found; do
      case $address in *:*) family=ip6 ;; *) family=ip ;; esac
      echo "$family $2 $address $verdict;"
    done
  done
  echo '}'
}

cut_table() {
  echo "table inet $table {"
  [ "$direction" = out ] || cut_rules input saddr
  [ "$direction" = in ] || cut_rules output daddr
  echo '}'
}

check_cut() {
  [ "$connections" = all ] || fail "connections = \"$connections\" works only on clusters that highwater starts"
  command -v nft > /dev/null || fail "there is no nft; install nftables"
  nft list tables > /dev/null || fail "nft may not read the rules; it needs root or NET_ADMIN"
}

inject_cut() {
  check_cut
  rules=$(cut_table) || exit 1
  arm "nft delete table inet $table"
  echo "$rules" | nft -f -
}

heal_cut() {
  disarm
  nft delete table inet "$table" 2> /dev/null || true
}

probe_cut() {
  rules=$(nft list table inet "$table" 2> /dev/null) || fail "there are no rules"
  counts=$(echo "$rules" | sed -n 's/.*packets \([0-9]*\).*/\1/p' | paste -s -d +)
  hits=$((${counts:-0}))
  [ "$fault" != loss ] || [ "$hits" != 0 ] || fail "no packet was lost yet"
  echo "$hits packets hit the rules"
}

probe_no_cut() {
  if nft list table inet "$table" > /dev/null 2>&1; then fail "the rules are still there"; fi
  echo "the rules are removed"
}

# Undoes what killed runs have left in this directory of undo files. What fails stays armed.
clean() {
  failed=
  for undo_file in "$1"/highwater-*.undo; do
    [ -f "$undo_file" ] || continue
    undo=$(sed 1d "$undo_file")
    if sh -c "$undo"; then
      disarm
      echo "healed: $undo"
    else
      failed="$failed \`$undo\`"
    fi
  done
  [ -z "$failed" ] || fail "this failed:$failed"
}
