# What all scripts share. The lines before this one set the variables:
#   action   inject, heal, probe-effect, probe-cleared, check (before a run) or clean (after a killed one)
#   fault    its name; id: a text that no other fault has
#   healed_within_s  after this time, the fault is undone without highwater
# `heal` and the probes may be repeated any number of times. Each script sets `files`, the beginning of the paths of the node's files:
#   $files@$id.undo    exists while the fault is in effect, and begins with its name
#   $files@$id.record  what the actions have seen, until the next `check` or `clean`
set -u
# An armed undo is repeated after these seconds: with ZooKeeper, a broker exits again until its old session has expired.
undo_pauses_s='2 4 8 16 32'

fail() {
  echo "$1" >&2
  exit 1
}

kind_of() { # a fault
  case $1 in
    kill | crash-loop | terminate) echo exit ;;
    stall | stutter) echo stop ;;
    cut | isolate | flap | split | loss) echo cut ;;
    delay | rate) echo shape ;;
    *) echo "$1" ;;
  esac
}
kind=$(kind_of "$fault")

# Sets `files` for a script that runs on highwater's machine, where other users can write to the temporary directory.
use_private_files() { # a text that identifies the node
  directory=${TMPDIR:-/tmp}/highwater-$(id -u)
  mkdir -p -m 700 "$directory" && [ -O "$directory" ] && [ ! -L "$directory" ] ||
    fail "cannot record faults in $directory; set TMPDIR to a directory of this user"
  files=$directory/$(echo "$1" | cksum | cut -d ' ' -f 1)
}

# A pod or a container may have a new address after each start, and clients may be told another one. `peer_lookups` has a line for each
# peer: its entry in `peers`, and the command that describes its pod or container, if it has one.
add_peer_addresses() { # the options with which that command prints the addresses, each after a comma
  peers=$(echo "$peer_lookups" | while read -r peer lookup; do
    found=
    [ -z "$lookup" ] || found=$($lookup "$@" < /dev/null) || exit 1
    echo "$peer$found"
  done) || exit 1
}

record() { # a key, its value
  echo "$1 $2" >> "$files@$id.record" || fail "cannot record the fault: ${files%/*} is not writable"
}

recorded() { # a key; prints its last value
  sed -n "s/^$1 //p" "$files@$id.record" 2> /dev/null | sed -n '$p'
}

delete_old_records() {
  for file in "$files"@*.record; do
    [ -e "${file%.record}.undo" ] || rm -f "$file"
  done
}

# Whether another fault of this run and of this kind is in effect on the node. The ids of a run are equal up to the first underscore.
has_other_fault() {
  for file in "$files@${id%%_*}"_*.undo; do
    [ "$file" != "$files@$id.undo" ] && [ -f "$file" ] && read -r other _ < "$file" && [ "$(kind_of "$other")" = "$1" ] && return
  done
  return 1
}

# Heals the faults that killed runs have left, with the script's function `heal`. What fails stays armed.
heal_all() {
  failed=
  for undo_file in "$files"@*.undo; do
    [ -f "$undo_file" ] && read -r fault _ < "$undo_file" || continue
    id=${undo_file##*@}
    id=${id%.undo}
    kind=$(kind_of "$fault")
    if (heal > /dev/null); then echo "healed: $fault"; else failed="$failed \`$fault\`"; fi
  done
  delete_old_records
  [ -z "$failed" ] || fail "could not heal$failed"
}
