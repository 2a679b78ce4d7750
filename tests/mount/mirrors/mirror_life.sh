#!/usr/bin/env bash
# A mirror's life cycle: what a round costs and shows, a demotion with a frozen mount, keys and options across a switch-over, inner
# snapshots, and a primary that `chordfs recover` takes back in time.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/sites_lib.sh
. "$here/lib/sites_lib.sh"

arcs=4
start_sites 2 3
valid_mirror_keys() { chordfs keys --json | field "sum(m['name'].startswith('mirror.') and not m['revoked'] for m in j['members'])"; }
requests() { sync_cost /p >/dev/null && last_requests; }

deep=$(printf 'd/%.0s' {1..200})
mkdir -p "$a/private/inside" "$a/scratch" "$a/p/home/anna" "$a/p/$deep"
chmod 700 "$a/private"
add_mirror /private/inside 2>&1 | contains '/private keeps users out' || fail "nothing warns that the copy is more open"
fails_saying paused chordfs mirror sync /private/inside
fails_saying 'already' chordfs mirror add /private/inside --from "$via_a" "$(token_for /scratch)"
chordfs mirror rm /private/inside
is "valid keys after rm" "$(site_a valid_mirror_keys)" 0

add_mirror /p --every 1d --keep 7 --rate 90M
chordfs mirror sync /p
idle=$(requests)
mkdir -p "$a"/scratch/{1..10}/{1..50}
requests >/dev/null
touch "$a"/scratch/{1..10}/{1..50}/file
is_below "requests after changes in 500 directories outside" "$(requests)" $((2 * idle))
echo deep >"$a/p/$deep/file"
# This carries the new usage up through all directories, which changes their records too.
site_a chordfs du /p >/dev/null
is_below "requests for a change 200 levels down" "$(requests)" $((2 * idle))
is "the deep file" "$(cat "$b/p/.snapshots/latest/$deep/file")" deep

# Each directory gets a large file, which keeps the round inside it.
mkdir -m 755 "$a/p/closing" "$a/p/vault" "$a/p/vault/leaving"
chmod 700 "$a/p/vault"
chordfs mirror sync /p
chmod 700 "$a/p/closing"
mv "$a/p/vault/leaving" "$a/p/public"
for dir in closing public; do head -c 2M /dev/urandom >"$a/p/$dir/large"; done
chordfs mirror set /p --rate 10K
chordfs mirror sync /p &
wait_until "the round is in both directories" 120 test -e "$b/p/closing/large" -a -e "$b/p/public/large"
is "the modes during a round" "$(stat -c %a "$b/p/closing" "$b/p/public" "$b/p/public/large" | xargs)" "700 0 600"
chordfs mirror set /p --rate 90M
wait $!
is "the modes after it" "$(stat -c %a "$b/p/closing" "$b/p/public" | xargs)" "700 755"
step "permissions narrow before the contents change, and widen afterwards"

site_a chordfs snapshot /p/home/anna before-leaving
site_a mount_ring frozen a1
for name in mapped synced; do head -c 4096 /dev/zero >"$a/p/$name"; done
kill -s KILL "$(server_of a)"
stat "$a/p/mapped" >/dev/null
python3 -c 'import mmap, os, pathlib, signal, sys, time
with open(sys.argv[1] + "/mapped", "r+b") as file, open(sys.argv[1] + "/synced", "r+b") as other:
    pages, synced = mmap.mmap(file.fileno(), 0), mmap.mmap(other.fileno(), 0)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
pages[:6] = b"sooner"
pathlib.Path(sys.argv[2] + "-first").touch()
signal.sigwait([signal.SIGUSR1])
pages[:6] = synced[:6] = b"mapped"
log = open(sys.argv[3], "ab", buffering=0)
log.write(b"dirty")
pathlib.Path(sys.argv[2]).touch()
# The mount usually sees the second demotion before it is asked to drain.
while os.getxattr(sys.argv[1], "user.chordfs.read_only") == b"0":
    time.sleep(0.02)
synced.flush()
signal.pause()' "$a/p" "$work/is-mapped" "$(at frozen)/p/log" &
mapper=$!
background+=("$mapper")
wait_until "a program has a dirty page" 60 test -e "$work/is-mapped-first"
site_a chordfs mirror demote /p
is "a page that a restarted worker has drained" "$(site_a chordfs cat /p/mapped | head -c 6)" sooner
site_a chordfs mirror promote /p --force
for name in a frozen; do wait_until "the directory is writable again" 60 touch "$(at $name)/p/log"; done
kill -s USR1 "$mapper"
wait_until "a program has a dirty page in one mount, and dirty data in the other" 60 test -e "$work/is-mapped"
kill -s STOP "$(server_of frozen)"
fails_saying "Not answering: .*$(at frozen)" site_a chordfs mirror demote /p
fails_saying 'not demoted' chordfs mirror promote /p
site_a chordfs mirror demote /p --force | contains "$(at frozen)" || fail "a forced demotion does not name the mount"
kill -s CONT "$(server_of frozen)"
site_a chordfs mirror demote /p
chordfs mirror promote /p | contains 'final state' || fail "the state is not called final"
is "what the frozen mount had written" "$(cat "$b/p/log")" dirty
is "the page that was still mapped" "$(head -c 6 "$b/p/mapped")" mapped
is "the page that was synced during the demotion" "$(head -c 6 "$b/p/synced")" mapped
kill "$mapper"
wait "$mapper" || true
is "valid keys after the promotion" "$(site_a valid_mirror_keys)" 0
is "key files at the new primary" "$(find "$work/keys/mirrors" -name '*.pem')" ''
unmount_ring frozen
step "a demotion waits for a frozen mount, or names it"

site_a eval "$(chordfs invite mirror /p 2>/dev/null)"
site_a mirror_is /p keep 7 || fail "the new secondary has not taken over the options"
rmdir "$b/p/home/anna"
site_a chordfs mirror sync /p
test -d "$a"/.chordfs-removed/anna-*/.snapshots/before-leaving || fail "the removed directory's snapshot is gone"
chordfs mirror demote /p
site_a chordfs mirror promote /p
add_mirror /p
is "the options after two switch-overs" "$(mirror_field /p every_seconds) $(mirror_field /p keep) $(mirror_field /p rate)" "86400 7 94371840"
step "options and inner snapshots outlast a switch-over"

site_a chordfs snapshot /p earlier
chordfs mirror set /p --keep 1
chordfs mirror sync /p
site_a wait_whole a1
site_a stop_node a1
echo precious >"$a/p/thesis"
chordfs mirror sync /p
unmount_ring a
for name in a2 a3; do kill_node $name; done
site_a restart_node a1
recovers() { site_a chordfs recover "$(peer a2)" "$(peer a3)" --yes >"$work/log/recover" 2>&1; }
wait_until "the primary is recovered" 120 recovers
grep Mirrors "$work/log/recover"
site_a mount_ring a a1
[ ! -e "$a/p/thesis" ] || fail "the primary has not gone back in time"
echo later >"$a/p/later"
for _ in 1 2 3; do chordfs mirror sync /p; done
same_tree "$a/p" "$b/p/.snapshots/latest/"
is "the file that only the mirror has" "$(cat "$b/p/.snapshots/$(mirror_field /p kept | tr -d "[]'")/thesis")" precious
fails_saying 'may be incomplete' site_a chordfs snapshot diff /p earlier
step "after a recovery of the primary, the copy is exact, and the newer state is kept"
no_verify "two nodes are lost on purpose"
finish
