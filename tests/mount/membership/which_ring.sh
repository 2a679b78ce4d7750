#!/usr/bin/env bash
# Nobody gets into another ring without meaning it: not a node whose disk is not mounted or was emptied, not one that has
# left, not a mount whose nodes belong to several rings, nor one whose node was replaced by another ring's.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

ring_of() { chordfs ring --via "$(peer "$1")" --no-drawing | sed -n 's/^ring \([0-9a-f]*\):.*/\1/p'; }
refuses() {  # refuses "what" PATTERN COMMAND...: ends with an error, in one line that matches.
  local what=$1 pattern=$2 code=0
  shift 2
  CHORDFS_TEST=$work timeout 60 "$@" >"$work/log/refusal" 2>&1 </dev/null || code=$?
  [ $code -ne 0 ] && [ $code -lt 124 ] || fail "$what: code $code: $(tail -n 3 "$work/log/refusal")"
  [ "$(wc -l <"$work/log/refusal")" -eq 1 ] || fail "$what: not one line: $(cat "$work/log/refusal")"
  grep -qE -- "$pattern" "$work/log/refusal" || fail "$what: does not say $pattern: $(cat "$work/log/refusal")"
  step "$what: $(cat "$work/log/refusal")"
}
again() { echo "$bin/chordfs-node ${node_port[$1]} --data $work/data/$1 --listen 127.0.0.1"; }  # The command of node $1.

start_ring a b c
ours=$(ring_of a)
mount_ring m a b
echo keep >"$(at m)/file"
wait_whole a

# ---- Nodes ----

stop_node a
mv "$work/data/a" "$work/unmounted"
# shellcheck disable=SC2046
refuses "a directory that is missing" "ring $ours .*is its disk mounted.* $(peer b)| $(peer c)" $(again a)
[ ! -e "$work/data/a" ] || fail "something was written where the disk belongs"
mkdir "$work/data/a"
# shellcheck disable=SC2046
refuses "a directory that is empty" "ring $ours .*--new-ring" $(again a)
[ -z "$(ls -A "$work/data/a")" ] || fail "something was written where the disk belongs"
rmdir "$work/data/a"
[ "$(cat "$(at m)/file")" = keep ] || fail "the mount shows something else"
mount_ring second a b
[ "$(cat "$(at second)/file")" = keep ] || fail "a new mount shows something else"
unmount_ring second
mv "$work/unmounted" "$work/data/a"
restart_node a
wait_until "the ring has its three nodes again" 60 ring_has a 3
step "with its disk, the same command brings it back"

stop_node c
rm -r "$work/data/c"
node_options=(--replicas 5 --arcs "${arcs:-256}")
restart_node c a
node_options=()
[ "$(ring_of c)" = "$ours" ] || fail "joined another ring"
grep -q "warning --replicas ignored: ring $ours was created with another value" "${node_log[c]}" || fail "nothing says that --replicas changes nothing"
step "a joining command joins with an empty directory, too, and says that --replicas changes nothing"

start_node d a
leave_node d a
# shellcheck disable=SC2046
refuses "a node that has left" "has left ring $ours.*--new-ring" $(again d)
# shellcheck disable=SC2046
refuses "the same on a machine without its note" "has left ring $ours" $(again d) --notes "$work/no-notes"
node_options=(--peers "$(free_port),$(peer a)")
restart_node d
node_options=()
[ "$(ring_of d)" = "$ours" ] || fail "joined another ring"
step "a node that has left joins again, through the one of its peers that answers"

mkdir "$work/data/disk"
if mount -t tmpfs none "$work/data/disk" 2>/dev/null; then
  start_node disk a
  stop_node disk
  umount "$work/data/disk"
  # shellcheck disable=SC2046
  refuses "a disk that is not mounted" "disk is not mounted at $work/data/disk: mount it" $(again disk) "$(peer a)"
  [ -z "$(ls -A "$work/data/disk")" ] || fail "something was written underneath the disk"
else
  skip_part "an unmounted disk: mounting a tmpfs is not permitted"
fi

start_node other
theirs=$(ring_of other)
stop_node other
# shellcheck disable=SC2046
refuses "--new-ring where there is one" "holds files of ring $theirs" $(again other) --new-ring
# shellcheck disable=SC2046
refuses "the wrong disk" "belongs to ring $theirs, not to $ours" $(again other) --ring "$ours"
# shellcheck disable=SC2046
refuses "--new-ring-key where no key is lost" "a key for ring $theirs still exists" $(again other) --new-ring-key
start_node other

# ---- Mounts ----

mkdir "$(at two)"
mount_program=$bin/chordfs-mount
both=$(via other a)
refuses "nodes of two rings" "$(peer other) belongs to ring $theirs, $(peer a) to ring $ours" "$mount_program" "$(at two)" --via "$both"
refuses "a node of another ring than the named one" "ring $theirs, not to $ours" "$mount_program" "$(at two)" \
  --via "$(peer other)" --ring "$ours"
refuses "the same by -o" "ring $theirs, not to $ours" "$mount_program" "$(at two)" --via "$(peer other)" -o "ring=$ours"
refuses "a ring that is none" "'6000' is not a ring ID" "$mount_program" "$(at two)" --via "$both" --ring 6000
refuses "the command with nodes of two rings" "belongs to ring $theirs" "$bin/chordfs" ls / --via "$both"
mount_options=(--ring "$ours")
mount_ring named other a
[ "$(cat "$(at named)/file")" = keep ] || fail "the named ring was not mounted"
unmount_ring named
mount_options=()
step "of nodes of two rings those of the named one count"

# Another ring where the only node of one was: what is mounted shows an error, and not an empty directory.
mount_ring lonely other
echo theirs >"$(at lonely)/theirs"
echo ours >"$(at m)/theirs"
refuses "paths of two rings" "belongs to another ring" "$bin/chordfs" rm "$(at m)/file" "$(at lonely)/theirs"
refuses "a path of another ring than the node's" "belongs to another ring" "$bin/chordfs" rm "$(at lonely)/theirs" --via "$(peer a)"
is "the files of both" "$(cat "$(at m)"/{file,theirs} "$(at lonely)/theirs" | xargs)" "keep ours theirs"
stop_node other
sleep 1  # The mount answers from its cache until its lease has run out.
rm -r "$work/data/other"
node_options=(--new-ring)
restart_node other
node_options=()
[ "$(ring_of other)" != "$theirs" ] || fail "--new-ring founded no ring"
must_fail "a mount goes on in another ring" timeout 120 ls "$(at lonely)"
step "a mount does not go on in the ring that came after its own: $(tail -n 1 "$work/log/must_fail.out")"

if root_for "failing a sync with strace"; then
  strace -f -qq --detach-on=execve -o /dev/null -e trace=fdatasync -e inject=fdatasync:error=EIO -p "${node_pid[other]}" &
  background+=("$!")
  has_restarted() {
    timeout 3 "$bin/chordfs" keep-deleted 0 --via "$(peer other)" >/dev/null 2>&1 || true
    grep -q 'back in its ring' "${node_log[other]}"
  }
  wait_until "the node restarts" 60 has_restarted
  step "--new-ring does not count again when a node restarts itself"
fi

# ---- What must ask nothing ----

for name in "${!node_pid[@]}"; do stop_node "$name"; done
rm -r "$work/data"
mkdir "$work/data"
node_options=(--positions 3 --zone attic --web-name a.example --sweep-every 1 --quarantine 1h)
start_node other
step "where all around was deleted, too, a ring is founded as in any new place"

ask_other() { chordfs "$@" --via "$(peer other)"; }
is "positions and zone" "$(ask_other ring --json | field "[(len(n['positions']), n['zone']) for n in j['nodes']]")" "[(3, 'attic')]"
for name in a.example "$(uname -n)"; do
  printf 'HEAD / HTTP/1.1\r\nHost: %s\r\n\r\n' "$name" | socat -t 60 - "TCP:127.0.0.1:$((node_port[other] + 10000))" |
    contains ' 200 OK' || fail "the status page does not answer as $name"
done
head -c 100K /dev/urandom >"$work/file"
ask_other keep-deleted 0
ask_other put "$work/file" /file
cp -a "$work/data/other/blocks" "$work/garbage"
ask_other rm /file
disk_has() { [ "$(ask_other disk ls --json | field "j['disks'][0]['$2']")" = "$1" ]; }
wait_until "the block is deleted" 60 disk_has 0 blocks
stop_node other
cp -a "$work/garbage/." "$work/data/other/blocks"
restart_node other
wait_until "garbage is quarantined" 60 disk_has 1 quarantined_blocks
step "its options take effect"
finish
