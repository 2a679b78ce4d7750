#!/usr/bin/env bash
# What rm removed comes back as it was: a tree of 10,000 files at full size (CHORDFS_TEST_ENTRIES: others), one of several
# names, a file that another took the place of. What has expired does not, and leaves no block.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

start_ring a b c
export CHORDFS_VIA
CHORDFS_VIA=$(peer b)
mount_ring m a
mount_ring other c
m=$(at m)
listed() { chordfs trash --json "$@" | field "' '.join(sorted(one['path'] for one in j['removed']))"; }

is "how long a new ring keeps removed files" "$(chordfs keep-deleted --json | field "j['seconds']")" 86400
wide_tree "$work/tree" "${CHORDFS_TEST_ENTRIES:-$(sized 300 10000)}"
adorned_tree "$work/tree/adorned"
cp -a "$work/tree" "$m/"
sync "$m/tree"
stat -c %i "$m/tree/adorned/holes" >"$work/log/inode"
step "a tree of $(find "$work/tree" | wc -l) objects"
rm -r "$m/tree"
step "rm -r"
is "what the trash lists at the top" "$(listed "$m")" /tree
fails_saying ' -r' chordfs restore "$m/tree"
restored=$(chordfs restore -r "$m/tree" --json | field "j['restored']")
is "names restored" "$restored" "$(find "$work/tree" -printf . | wc -c)"
step "restore -r"
for mount in m other; do
  same_tree "$work/tree" "$(at $mount)/tree"
  same_adornments "$work/tree/adorned" "$(at $mount)/tree/adorned"
done
is "the inode of a restored file" "$(stat -c %i "$m/tree/adorned/holes")" "$(cat "$work/log/inode")"
is "what the trash lists then" "$(listed -r "$m")" ""
chordfs du --check "$m/tree" >/dev/null
step "it is the same tree through both mounts"

mkdir "$m/work"
cd "$m/work"
echo first >report
ln report linked
sync report
rm linked
chordfs restore linked
is "links of a file whose second name is back" "$(stat -c %h report)" 2
rm linked
echo second >new
sync new
mv new report
fails_saying 'in use' chordfs restore report
chordfs restore report --to earlier
is "a file that mv replaced, and the one that did" "$(cat earlier report | xargs)" "first second"
fails_saying 'not in the trash' chordfs restore never
printf x >$'odd\e[2Jname'
sync $'odd\e[2Jname'
rm odd*
python3 "$here/lib/terminal.py" 'odd.*name' none "$bin/chordfs" trash >"$work/log/listed"
! grep -q $'odd\e' "$work/log/listed" || fail "a name reaches the terminal as it is"
cd "$work"
step "one of two names, a replaced file, an odd name"

large_file chordfs "$work/large"
chordfs put "$work/large" /by_command
chordfs rm /by_command
kill_all_nodes
for name in a b c; do launch_node $name; done
for name in a b c; do node_serves $name; done
wait_whole a
chordfs restore /by_command
cmp "$work/large" "$m/by_command"
step "what chordfs rm removed is there after all nodes were killed"

rm -r "$m/tree/adorned" "$m/by_command"
holds_bytes() { [ "$(chordfs keep-deleted --json | field "j['bytes']")" -ge "$(stat -c %s "$work/large")" ]; }
wait_until "the trash counts what it holds" 60 holds_bytes
fails_saying 'not a valid time' chordfs keep-deleted soon
chordfs keep-deleted 2s
all_gone() { [ -z "$(listed -r /)" ] && [ $(($(blocks_of a) + $(blocks_of b) + $(blocks_of c))) -eq 0 ]; }
wait_until "what has expired is gone, with its blocks" 120 all_gone
fails_saying 'in the trash' chordfs restore -r "$m/tree/adorned"
wait_until "chordfs verify" 60 verifies a
step "what has expired leaves nothing"
finish
