# Fills the broker's disk. Variable:
#   data     a directory on that disk

check_full() {
  [ -n "$data" ] || fail "add \`data\`, the broker's log directory, to [[target.node]]: its disk will be filled"
  [ -d "$data" ] || fail "there is no directory $data; correct \`data\` in [[target.node]]"
  disk=$(stat -L -c %d "$data")
  [ "$disk" != "$(stat -c %d /)" ] || fail "$data is on the disk of the operating system, which must not be filled"
  [ -z "$pid" ] || printf '%s\n' "/proc/$pid/fd/"* | xargs stat -L -c %d 2> /dev/null | grep -qx "$disk" ||
    fail "the broker has no open file on the disk of $data; correct \`data\` in [[target.node]]"
  command -v fallocate > /dev/null || fail "there is no fallocate; install util-linux"
}

can_write() {
  head -c 65536 /dev/zero 2> /dev/null > "$data/.highwater-$id"
  written=$?
  rm -f "$data/.highwater-$id"
  return $written
}

inject_full() {
  check_full
  # A file without a name: its space is free as soon as the process that `arm` starts has closed it, also after a restart of the host.
  exec 9> "$data/.highwater-$id"
  rm "$data/.highwater-$id" || exit 1
  arm
  filled=0
  chunk=1073741824
  while [ "$chunk" -ge 512 ]; do
    if fallocate -o "$filled" -l "$chunk" /proc/self/fd/9 2> /dev/null; then
      filled=$((filled + chunk))
    else
      chunk=$((chunk / 2))
    fi
  done
  echo "took the last $filled bytes of the disk"
}

undo_full() {
  [ "$action" = inject ] || disarm
}

probe_full() {
  if can_write; then fail "$data is not full"; fi
  echo "there is no space left in $data"
}

probe_no_full() {
  can_write || fail "$data is full"
  printf '%s has space; ' "$data"
}
