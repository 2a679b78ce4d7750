#!/usr/bin/env bash
# A ring of the released version is upgraded node by node, with its mount and programs at work: no call fails, all that
# was stored is there, and all copies are equal while old and new programs hold them together and afterwards. Then
# `chordfs upgrade` names what is old still, raises the ring's level, and older programs are refused. And the ring gets its
# keys, with programs at work all the while: each node, the mounts and the commands stand for a machine with keys of its own.
#
#   upgrade.sh [RELEASE]     d29bb0b (version 0.1, the default); 0e667dd (0.2), which has keys, trash, quotas and snapshots
#                            already; 52decf3 (0.3) or 1938fd8 (0.4), which also have placement tables and the erasure code 2+1
#
# tests/released/make.sh makes the programs and the store of each release.
release=${1:-d29bb0b}
# shellcheck source=tests/released/folder.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../released/folder.sh"
released=$released_folder/$release
source "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
need_release "$release"

new=$bin
arcs=  # The stored ring has its own number.
manifest=$(dirname "$released")/tree-manifest.py
tar -C "$work/data" -xJf "$released/store.tar.xz"
node_port=([node0]=6140 [node1]=6141 [node2]=6142)

old_version=$("$released/chordfs" --version | cut -d ' ' -f 2)
has_placement() { [[ $old_version != 0.[12].* ]]; }
is_first_release() { [ "$release" = d29bb0b ]; }
own_keys() { CHORDFS_KEYS=$work/keys-$1 "${@:2}"; }  # own_keys MACHINE COMMAND...
if ! is_first_release; then
  cp -a "$work/data/keys" "$CHORDFS_KEYS"
  own_keys() { "${@:2}"; }
fi
# The store has a sparse file of several GiB, and hashing it takes most of this test's time. The short size therefore compares
# everything but the contents of that file.
list_tree() {
  if full_size; then python3 "$manifest" "$1"; return; fi
  python3 -c 'import io, runpy, sys
del sys.argv[0]
def open_unless_sparse(path, mode):
    return io.BytesIO() if path.endswith(b"/docs/sparse") else open(path, mode)
runpy.run_path(sys.argv[0], {"open": open_unless_sparse})' "$manifest" "$1"
}
comparable() { if full_size; then cat; else sed '\|"path": "docs/sparse"|s/"sha256": "[0-9a-f]*"//'; fi; }
comparable <"$work/data/manifest.jsonl" >"$work/log/stored"
shows_what_was_stored() {  # shows_what_was_stored DIRECTORY COMPLAINT
  list_tree "$1" | comparable >"$work/log/shown"
  same "$work/log/stored" "$work/log/shown" "$2"
}
all_is_there() {  # all_is_there MOUNT: what the released version listed, once what the probe made is gone.
  rm -rf "$(at "$1")"/probe-*
  shows_what_was_stored "$(at "$1")" "what mount $1 shows is not what was stored"
}

step "three nodes and a mount of the released version"
bin=$released
for node in node0 node1 node2; do launch_node "$node"; done
for node in node0 node1 node2; do node_serves "$node"; done
wait_whole node0
mount_ring old node0 node1 node2
all_is_there old

step "one node after the other becomes new, while programs work"
start_probe upgrade old 60
for node in node2 node0 node1; do
  stop_node "$node"
  bin=$new
  own_keys "$node" start_node "$node"
  ! is_first_release || grep -q 'has no keys, so anyone .* can read, change and delete everything: run "chordfs secure"' "${node_log[$node]}" ||
    fail "$node does not warn that everybody gets in"
  wait_whole node0
  if [ $node = node2 ]; then
    fails_saying "$(peer node0) runs chordfs-node $old_version" chordfs upgrade --via "$(peer node2)"
    own_keys mount mount_ring early node2
    mkdir "$(at early)/probe-early"
    large_file chordfs "$(at early)/probe-early/file"
    unmount_ring early
    large_file chordfs "$work/log/file"
    same "$work/log/file" "$(at old)/probe-early/file" "the old mount does not read what a new one wrote to old nodes"
  fi
  # The short size compares the copies only while the old version holds the majority, and again after the upgrade.
  full_size || [ $node = node2 ] || continue
  # Older nodes can compare a busy arc only by luck.
  kill -STOP "${probe_pid[upgrade]}"
  wait_until "all copies are equal with $node new" 120 verifies node0
  kill -CONT "${probe_pid[upgrade]}"
done
stop_probe upgrade
all_is_there old

step "chordfs upgrade names the old mount, and changes nothing"
must_fail "an upgrade with an old mount" chordfs upgrade --via "$(peer node0)"
grep -qF "chordfs-mount $old_version" "$work/log/must_fail.out" || { cat "$work/log/must_fail.out" >&2; fail "the old mount is not named"; }
for command in "keep-deleted 1h" "replicas 3" "snapshot / early" "quota set / --size 1G" "du /"; do
  # shellcheck disable=SC2086
  ! is_first_release || fails_saying 'chordfs upgrade' chordfs $command --via "$(peer node0)"
done

if [[ $old_version = 0.4* ]]; then
  step "it also names one that is cut off"
  worker=$(server_of old)
  kill -s STOP "$worker"
  # The nodes forget its connections.
  for name in node0 node1 node2; do
    stop_node $name
    own_keys $name start_node $name
  done
  wait_whole node0
  fails_saying "$(at old) does not answer" chordfs upgrade --via "$(peer node0)"
  kill -s CONT "$worker"
fi

step "with a new mount it raises the ring's level"
unmount_ring old
own_keys mount mount_ring new node0 node1 node2
if has_placement && full_size; then
  # Blocks could move only with more nodes than replicas, and they are placed by weight already.
  start_node node3 node0
  wait_until "the ring has 4 nodes" 60 ring_has node0 4
  chordfs upgrade --check --via "$(peer node0)" >"$work/log/check"
  ! grep 'will move' "$work/log/check" || fail "the upgrade announces a move of blocks"
  leave_node node3 node0
  wait_whole node0
fi
start_probe raise new 60
fallocate -l 1M "$(at new)/probe-raise/early"
chordfs upgrade --via "$(peer node0)"
stop_probe raise
# A new ring has the newest level, and its data directory the format of that level.
CHORDFS_KEYS=$work/keys-fresh arcs=1 start_node fresh
stop_node fresh
for node in node0 node1 node2; do same "$work/data/fresh/format" "$work/data/$node/format" "$node lacks the newest format"; done
! has_placement || is "the released code" "$(chordfs status --json --via "$(peer node0)" | field "j['coding']")" 2+1
wait_until "all copies are equal at the new level" 120 verifies node0
all_is_there new
grep -q 'nothing to do' <<<"$(chordfs upgrade --check --via "$(peer node0)")" || fail "there is more to upgrade"

step "what the released version stored has trash, sums, quotas, snapshots, and another number of copies"
export CHORDFS_VIA
CHORDFS_VIA=$(peer node0)
counted() { [ "$(chordfs du / --json | field "j['complete']")" = True ]; }
wait_until "the older files are counted" 120 counted
chordfs du --check /
if ! is_first_release; then
  is "the released quota" "$(chordfs quota ls --json | field "[q['path'] for q in j['quotas']]")" "['/limited']"
  is "the released snapshot" "$(wc -l <"$(at new)/kept/.snapshots/then/changed")" 100000
  chordfs snapshot rm /kept then
fi
chordfs snapshot / released
chordfs quota set / --size "$(chordfs du / --json | field "j['bytes'] + 100000")"
fails_saying 'quota exceeded' dd if=/dev/zero of="$(at new)/probe-quota" bs=200000 count=1
rm "$(at new)/probe-quota"
chordfs quota rm /
moment=$(date '+%F %T' -d '+2 seconds')
has_come() { [[ $(date '+%F %T') > $moment ]]; }
wait_until "the moment has come" 10 has_come
# Two files have flags that forbid it, so their directory stays and gets another time.
touch -r "$(at new)/docs" "$work/log/time"
find "$(at new)" -mindepth 1 -delete 2>/dev/null || is "what is left" "$(find "$(at new)" -type f | wc -l)" 2
shows_what_was_stored "$(at new)/.snapshots/released" "the snapshot is not what was stored"
chordfs snapshot rm / released
chordfs restore -r --at "$moment" /
touch -r "$work/log/time" "$(at new)/docs"
# The erasure code needs three replicas of the metadata.
if full_size && ! has_placement; then chordfs replicas 1 --force; fi
chordfs replicas 3 --force
wait_whole node0
all_is_there new
unset CHORDFS_VIA

step "older programs are refused, and do not open the data"
must_fail "an old command" env -u CHORDFS_TEST timeout 60 "$released/chordfs" ring --via "$(peer node0)"
grep -qi 'upgrade the older one' "$work/log/must_fail.out" || { cat "$work/log/must_fail.out" >&2; fail "it is not said why"; }
stop_node node2
must_fail "an old node on new data" timeout 60 "$released/chordfs-node" 6142 --data "$work/data/node2"
grep -q 'newer version' "$work/log/must_fail.out" || { cat "$work/log/must_fail.out" >&2; fail "it is not said why"; }
own_keys node2 restart_node node2
wait_whole node0

if ! is_first_release; then
  finish
  exit
fi

step "the ring gets its keys, while programs work"
start_probe secure new 60
chordfs secure --via "$(peer node0)"
for node in node0 node1 node2; do [ -s "$(echo "$work/keys-$node"/*.pem)" ] || fail "$node has no key"; done
must_fail "the ring is closed with a mount that has no key" chordfs secure --close --via "$(peer node1)"
grep -q 'chordfs-mount .* on 127.0.0.1' "$work/log/must_fail.out" || { cat "$work/log/must_fail.out" >&2; fail "the mount is not named"; }
! grep -q 'chordfs-node' "$work/log/must_fail.out" || { cat "$work/log/must_fail.out" >&2; fail "nodes speak without keys still"; }
# shellcheck disable=SC2046
own_keys mount $(chordfs invite mount --via "$(peer node1)" 2>/dev/null) >/dev/null
closes() { chordfs secure --close --via "$(peer node1)" >"$work/log/close" 2>&1; }
wait_until "the running mount uses its key, and the ring is closed" 60 closes
stop_probe secure
must_fail "somebody without a key" own_keys nobody chordfs ls --via "$(peer node0)"
grep -q 'you have no key for ring' "$work/log/must_fail.out" || { cat "$work/log/must_fail.out" >&2; fail "it is not said why"; }
for node in node1 node2; do
  stop_node "$node"
  own_keys "$node" restart_node "$node"
  wait_whole node0
done
must_fail "a node without its key" own_keys nobody "$bin/chordfs-node" "$(free_port)" "$(peer node0)" --data "$work/data/new"
all_is_there new
finish
