# Cuts a node off, or drops a share of its packets: with nftables in a table of its own, or else with iptables in chains of its own.
# The kernel stops applying the rules after healed_within_s, so a cut ends even if no process is left to remove them. Variables:
#   peers    the other side: `clients`, and for each node its names and addresses with commas between them; empty: all addresses
#   direction, how, connections  of a cut; percent of `loss`
#   SSH_PORT, which no cut may hit, and CLIENTS, the address of the clients; both are empty in a container

# TCP learns at once that a packet was dropped on its way out, which is not how a network loses it.
[ "$fault" != loss ] || direction=in
# Without DNS, Kerberos and LDAP, many hosts accept no login to heal the fault.
login_ports=53,88,389,636

addresses_of() { # a peer
  if [ "$1" = clients ]; then
    echo "$CLIENTS" | grep . || fail "the address of the clients is not known here, so they cannot be a peer; use other peers, or \`isolate\`"
    return
  fi
  for name in $(echo "$1" | tr , ' '); do
    # Hosts share some addresses, such as that of Docker's bridge.
    for address in $(resolve "$name"); do is_own_address "$address" || echo "$address"; done
  done | sort -u | grep . || fail "a peer has no address of its own that this host knows (${1%,}); correct \`host\` in [[target.node]]"
}

resolve_peers() {
  addresses=$(for peer in $peers; do addresses_of "$peer"; done) || exit 1
}

nft_chain() { # its hook, the words for the interface, for this side's port, and for the other side's port and address
  echo "chain $1 { type filter hook $1 priority -300; policy accept; $2 lo accept; meta nfproto != @unexpired accept;"
  [ -z "$SSH_PORT" ] || echo "tcp $3 $SSH_PORT accept; tcp $4 { $login_ports } accept; udp $4 { $login_ports } accept;"
  # IPv6 needs it to find the neighbour through which the login arrives.
  echo 'meta l4proto 58 accept;'
  verdict='counter drop'
  [ "$how" != reject ] || verdict='meta l4proto 6 counter reject with tcp reset'
  [ "$fault" != loss ] || verdict="meta l4proto 6 numgen random mod 100 < $percent counter drop"
  [ "$fault-${percent:-}" != loss-100 ] || verdict='meta l4proto 6 counter drop'
  [ -n "$peers" ] || echo "$verdict;"
  for address in $addresses; do
    case $address in *:*) echo "ip6 $5 $address $verdict;" ;; *) echo "ip $5 $address $verdict;" ;; esac
  done
  echo '}'
}

nft_table() {
  echo "table inet highwater_$id {"
  echo "set unexpired { type nf_proto; flags timeout; elements = { ipv4 timeout ${healed_within_s}s, ipv6 timeout ${healed_within_s}s }; }"
  [ "$direction" = out ] || nft_chain input iif dport sport saddr
  [ "$direction" = in ] || nft_chain output oif sport dport daddr
  echo '}'
}

nft_add() { nft_table | nft -f -; }
nft_try() { nft_table | nft --check -f -; }
nft_list() { nft list tables; }
nft_has_rules() { nft_list | grep -q " highwater_$id\$"; }
nft_hits() { nft list table inet "highwater_$id" | sed -n 's/.*packets \([0-9]*\).*/\1/p'; }
nft_remove() { nft delete table inet "highwater_$id"; }

iptables_programs() {
  echo iptables
  # The fourth column is the scope; 00 is global.
  if grep -qsE '^[^ ]+ [^ ]+ [^ ]+ 00 ' /proc/net/if_inet6; then echo ip6tables; fi
}

# A name has at most 28 characters.
iptables_chain() { # the built-in chain, the letters for the interface, for this side and for the other side
  chain=hw$2_$id
  echo ":$chain - [0:0]"
  echo "-A $chain -$2 lo -j RETURN"
  echo "-A $chain -p 58 -j RETURN"
  echo "-A $chain -m time --datestart $(date -u -d "@$(($(date +%s) + healed_within_s + 1))" +%Y-%m-%dT%H:%M:%S) -j RETURN"
  if [ -n "$SSH_PORT" ]; then
    echo "-A $chain -p tcp --$3port $SSH_PORT -j RETURN"
    for protocol in tcp udp; do echo "-A $chain -p $protocol -m multiport --$4ports $login_ports -j RETURN"; done
  fi
  verdict='-j DROP'
  [ "$how" != reject ] || verdict='-p tcp -j REJECT --reject-with tcp-reset'
  [ "$fault" != loss ] || verdict="-p tcp -m statistic --mode random --probability ${percent}e-2 -j DROP"
  [ -n "$peers" ] || echo "-A $chain $verdict"
  for address in $addresses; do
    case $tables-$address in iptables-*:*) ;; iptables-* | *:*) echo "-A $chain -$4 $address $verdict" ;; esac
  done
  [ "$action" = check ] || echo "-I $1 -j $chain"
}

iptables_add() {
  for tables in $(iptables_programs); do
    {
      echo '*filter'
      [ "$direction" = out ] || iptables_chain INPUT i d s
      [ "$direction" = in ] || iptables_chain OUTPUT o s d
      echo COMMIT
    } | "$tables-restore" --wait --noflush || return 1
  done
}

# Only the kernel knows whether it has the matches. In a check, no packet reaches the chains.
iptables_try() {
  iptables_add
  added=$?
  iptables_remove && return $added
}

iptables_list() { for tables in $(iptables_programs); do "$tables-save" -c -t filter || return 1; done; }
iptables_has_rules() { iptables_list | grep -q "^:hw[io]_$id "; }
iptables_hits() { iptables_list | sed -n -E "s/^\[([0-9]+):.* -A hw[io]_$id .*-j (DROP|REJECT).*/\1/p"; }

iptables_remove() {
  for tables in $(iptables_programs); do
    $tables --wait -D INPUT -j "hwi_$id"
    $tables --wait -D OUTPUT -j "hwo_$id"
    for chain in "hwi_$id" "hwo_$id"; do $tables --wait -F "$chain" && $tables --wait -X "$chain"; done
  done 2> /dev/null
  ! iptables_has_rules
}

choose_firewall() {
  for firewall in nft iptables; do
    "${firewall}_list" > /dev/null 2>&1 && return
  done
  [ -n "$SSH_PORT" ] || fail "the container needs nft or iptables, root and NET_ADMIN; or set \`debug_image\` in [[target.node]] to an image with one of them"
  fail "neither nft nor iptables can read the rules; install one of them"
}

prepare_cut() {
  [ "$connections" = all ] || fail "connections = \"$connections\" works only on clusters that highwater starts"
  choose_firewall
  resolve_peers
}

check_cut() {
  prepare_cut
  "${firewall}_try" || fail "$firewall rejects the rules; load the kernel's modules for them, or use via = \"command\""
}

inject_cut() {
  prepare_cut
  arm
  "${firewall}_has_rules" || "${firewall}_add"
}

undo_cut() {
  choose_firewall
  ! "${firewall}_has_rules" || "${firewall}_remove"
}

sum() {
  echo $(($(tr '\n' +)0))
}

probe_cut() {
  choose_firewall
  "${firewall}_has_rules" || fail "there are no rules"
  hits=$("${firewall}_hits" | sum)
  [ "$hits" != 0 ] || fail "no packet has hit the rules: the node and its peers exchange none, or use other addresses"
  echo "$firewall: $hits packets hit the rules"
}

probe_no_cut() {
  choose_firewall
  if "${firewall}_has_rules"; then fail "the rules are still there"; fi
  printf 'the rules are removed; '
}
