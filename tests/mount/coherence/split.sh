#!/usr/bin/env bash
# Directories that grow are split over arcs (here from 100 entries on): two mounts fill one, a third party lists it, a node
# dies meanwhile; links and times reach the inode; an empty one goes from all arcs at once.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

node_options=(--split-at 100)
start_ring a b c d
mount_ring one a
mount_ring two b
one=$(at one)
two=$(at two)
entries() { getfattr --absolute-names --only-values -n user.chordfs.location "$1" | sed -n 's/^entries: //p'; }

mkdir "$one/small" "$one/large"
[ "$(entries "$one/small")" = "beside the inode" ] || fail "a small directory: $(entries "$one/small")"
files=${CHORDFS_TEST_ENTRIES:-$(sized 250 1000)}
python3 "$here/coherence/split.py" "$one/large" "$two/large" "$files" || fail "while the directory grew"
partitions=$(entries "$two/large")
step "$partitions"
[ "${partitions%% *}" -ge $((2 * files / 100)) ] || fail "it lies in too few: $partitions"
links() { [ "$(stat -c %h "$1")" -eq "$2" ]; }
wait_until "the inode hears of all sub-directories" 10 links "$one/large" $((2 + 2 * files / 10))
wait_until "and so does the other mount" 10 links "$two/large" $((2 + 2 * files / 10))
before=$(stat -c %Y "$two/large")
sleep 1
touch "$one/large/one-more"
newer() { [ "$(stat -c %Y "$1")" -gt "$2" ]; }
wait_until "its time changes" 10 newer "$two/large" "$before"
must_fail "one that is not empty" rmdir "$two/large"
chattr +i "$one/large"
for i in $(seq 20); do fails_saying 'not permitted' touch "$two/large/refused-$i"; done
chattr -i +a "$two/large"
for i in $(seq 20); do
  touch "$one/large/kept-$i"
  fails_saying 'not permitted' rm "$one/large/kept-$i"
done
chattr -a "$one/large"
rm "$two/large"/kept-*
mv "$two/large" "$two/moved"
[ -e "$one/moved/one-more" ] || fail "an entry is gone after the directory moved"
mkdir "$one/empty"
must_fail "a rename over one that is not empty" mv -T "$one/empty" "$one/moved"
step "links, times, flags, rename"

late=$(sized 100 300)
kill_node d
for i in $(seq "$late"); do echo "$i" >"$one/moved/late-$i"; done
[ "$(find "$two/moved" -name 'late-*' | wc -l)" -eq "$late" ] || fail "names that came while a node was dead are missing"
restart_node d a
wait_whole a
kill_all_nodes
for name in a b c d; do launch_node "$name"; done
for name in a b c d; do node_serves "$name"; done
[ "$(find "$two/moved" -name 'late-*' | wc -l)" -eq "$late" ] || fail "names are missing after the whole ring was killed"
step "a dead node, a whole ring killed: all names are there"

rm -r "$one/moved"
[ ! -e "$two/moved" ] || fail "the directory is still there"
mkdir "$two/moved"
[ -z "$(ls -A "$one/moved")" ] || fail "a new directory of the same name is not empty"
python3 "$here/posix/many_entries.py" "$one/many" "$two/many" "$(sized 300 1500)"
finish
