#!/usr/bin/env bash
# Bad input to a mirror gets a clear error, and loses nothing at either site.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/sites_lib.sh
. "$here/lib/sites_lib.sh"

small_disks 300 b1
start_sites 2 1
mkdir -p "$a/.chordfs-removed/aside/below"
chordfs mirror add /whole --from "$via_a" "$(token_for /)"
chordfs mirror sync /whole
touch "$a/.chordfs-removed/aside/below/file"
chordfs mirror sync /whole
chordfs mirror verify /whole
is "the copy of a root that has only set-aside directories" "$(ls -A "$b/whole")" ''
chordfs mirror rm /whole

mkdir -p "$a/data/below" "$a/other" "$a/gone" "$b/used"
echo first >"$a/data/file"
echo mine >"$b/used/file"
try_add() { chordfs mirror add "$1" --from "$via_a" "$2"; }
is_kept() { is "the mirrored file" "$(cat "$b/copies/data/.snapshots/latest/file")" "$1"; }

token=$(token_for /data)
fails_saying 'not empty' try_add /used "$token"
fails_saying 'not a directory' try_add /used/file "$token"
fails_saying 'same ring' site_a try_add /data/below "$token"
fails_saying 'not for a mirror' try_add /new "$(site_a chordfs invite mount --json | field "j['token']")"
fails_saying 'usage is' chordfs mirror sync /used --force
fails_saying 'not a mirror' chordfs mirror promote /used --force
fails_saying 'no other ring' chordfs mirror demote /used
echo still >>"$b/used/file"
try_add /copies/data "$token"
fails_saying 'first copy' chordfs mirror promote /copies/data --force
chordfs mirror sync /copies/data
token=$(token_for /other)
for nested in /copies /copies/data/below /copies/data/new; do fails_saying nested try_add $nested "$token"; done
fails_saying 'mirrors /data' try_add /copies/data "$token"
fails_saying nested chordfs invite mirror /copies
step "wrong targets are refused"

mkdir "$a/shared" "$a/shared"/{home,other} "$b/work"
echo old >"$b/work/old"
add_mirror /shared
chordfs mirror sync /shared
chordfs snapshot /shared/home monday
chordfs snapshot /shared/other monday
chordfs snapshot / night
for name in home other; do
  mkdir "$a/shared/$name/.snapshots"
  echo $name >"$a/shared/$name/.snapshots/file"
done
echo later >"$a/shared/later"
ln "$a/shared"/{home/.snapshots/file,linked}
chordfs mirror sync /shared
is "a file beside a name that cannot be mirrored" "$(cat "$b/shared/.snapshots/latest/later")" later
rm "$b/work/old"
echo new >"$b/work/new"
fails_saying 'is a mirror.*Nothing was changed' chordfs snapshot restore / night
is "the files after a refused restore" "$(ls "$b/work")" new
chordfs snapshot rm / night
ln "$a/shared"/{linked,linked-again}
chordfs mirror sync /shared
is "a further name of a file that was passed over" "$(cat "$b/shared/.snapshots/latest/linked-again")" home
mv "$a/shared/home"/{.snapshots,renamed}
chordfs snapshot rm /shared/other monday
chordfs mirror sync /shared
is "the files that were passed over" "$(cat "$b/shared/.snapshots/latest"/{home/renamed,other/.snapshots}/file | xargs)" "home other"
is "the names of the linked file" "$(stat -c %h "$b/shared/.snapshots/latest/linked")" 3
chordfs mirror rm /shared
step "a round passes over the name of a secondary's own snapshots, and a restore does not begin on a mirror"

mkdir -p "$a/turned"/{below,home/ann}
python3 -c 'import os, sys
file = os.open(sys.argv[1], os.O_CREAT | os.O_WRONLY)
os.pwrite(file, b"x" * 50, 1 << 20)
os.fsync(file)
os.pwrite(file, b"y" * 50, 4000)' "$a/turned/sparse"
site_a chordfs quota set /turned --size 1M
site_a chordfs snapshot /turned latest
site_a chordfs snapshot /turned/home unlimited
site_a chordfs quota set /turned/home/ann --size 1M
add_mirror /turned
chordfs mirror sync /turned
chordfs snapshot /turned/below mine
mkdir "$a/turned/below/.snapshots"
echo precious >"$a/turned/below/.snapshots/file"
site_a chordfs mirror demote /turned
fails_saying 'is a mirror' site_a chordfs snapshot restore /turned/home unlimited
fails_saying 'named .snapshots is not copied' chordfs mirror promote /turned
chordfs mirror promote /turned --force | contains 'lacks.*named .snapshots' || fail "the promotion does not say what is missing"
used() { chordfs du "$1" --json | field "j['bytes']"; }
is "the bytes that a small sparse file counts" "$(used /turned/sparse)" "$(site_a used /turned/sparse)"
fail_back() { site_a eval "$(chordfs invite mirror /turned 2>/dev/null)"; }
fails_saying 'snapshot named latest' fail_back
site_a chordfs snapshot rm /turned latest
fail_back
site_a chordfs mirror sync /turned
site_a chordfs mirror verify /turned
is "the entry that was not copied" "$(cat "$a"/turned/.snapshots/diverged-*/below/.snapshots/file)" precious
site_a chordfs mirror rm /turned
step "a switch-over loses neither an entry that was passed over, nor a snapshot named latest"

add_mirror /gone
rmdir "$a/gone"
fails_saying 'was removed' chordfs mirror sync /gone
chordfs mirror rm /gone
mv "$a/data" "$a/renamed"
mkdir "$a/data"
mv "$b/copies/data" "$b/moved"
mv "$b/moved" "$b/copies/data"
chordfs mirror sync /copies/data
is_kept first
is "diverged snapshots" "$(find "$b/copies/data/.snapshots" -maxdepth 1 -name 'diverged-*')" ''
step "a mirror follows its directory, and not the name"

held=$(site_a chordfs mirror status --json | field "j['holds'][0]['snapshot']")
fails_saying 'mirror needs' site_a chordfs snapshot rm /renamed "$held"
fails_saying 'mirror needs' chordfs snapshot rm /copies/data latest
as_mirror() { CHORDFS_KEYS=$work/keys/mirrors/$(printf %016x "$(stat -c %i "$a/renamed")") CHORDFS_VIA=$via_a chordfs "$@"; }
fails_saying 'role' as_mirror rm /renamed/file
fails_saying 'role' as_mirror snapshot /renamed mine
fails_saying 'another mirror' as_mirror mirror release /renamed "$held"
site_a chordfs mirror release /renamed "$held"
echo second >"$a/renamed/file"
cd -P "$b/copies/data/.snapshots/latest"
chordfs mirror sync /copies/data
is_kept second
is "the file in the snapshot that a reader has entered" "$(cd below && cat "$(/bin/pwd)/../file")" first
cd "$work"
fails_saying 'last commit' chordfs snapshot /copies/data latest
chordfs snapshot restore /copies/data latest --to /restored
is "the restored file" "$(cat "$b/restored/file")" second
step "held snapshots stay until they are released"

for name in $(site_a chordfs keys --json | field "' '.join(m['name'] for m in j['members'] if m['name'].startswith('mirror.') and not m['revoked'])"); do
  site_a chordfs revoke "$name" >/dev/null
done
echo third >"$a/renamed/file"
fails_saying revoked chordfs mirror sync /copies/data
fails_saying 'last error.*revoked' chordfs mirror status
is_kept second
try_add /copies/data "$(token_for /renamed)"
chordfs mirror pause /copies/data
fails_saying paused chordfs mirror sync /copies/data
chordfs mirror resume /copies/data
chordfs mirror sync /copies/data
is_kept third
step "a revoked key is replaced"

head -c 60M /dev/urandom >"$a/renamed/large"
fallocate -l $(($(df -B1 --output=avail "$work/data/b1" | tail -1) - (50 << 20))) "$work/data/b1/ballast"
fails_saying 'disk_full\|space' chordfs mirror sync /copies/data
cat "$work/log/must_fail.out"
is_kept third
rm "$work/data/b1/ballast"
wait_until "the round goes on" 120 chordfs mirror sync /copies/data
same_tree "$a/renamed" "$b/copies/data"
step "a full secondary keeps its last commit"

mkdir -p "$b/former" "$b/walked/below"
echo shared >"$b/outside"
ln "$b/outside" "$b/former/linked"
ln "$b/outside" "$b/outside-too"
for dir in former walked; do
  echo sooner >"$b/$dir/late"
  site_a eval "$(chordfs invite mirror /$dir 2>/dev/null)"
  site_a chordfs mirror sync /$dir
  site_a chordfs mirror promote /$dir --force
done
mount_ring late b1
python3 -c 'import mmap, os, pathlib, signal, sys
maps = [mmap.mmap(os.open(f"{sys.argv[1]}/{name}/late", os.O_RDWR), 0) for name in ("former", "walked")]
for pages in maps:
    pages[:6] = b"strays"
os.kill(int(sys.argv[3]), signal.SIGSTOP)
pathlib.Path(sys.argv[2]).touch()
signal.pause()' "$(at late)" "$work/is-dirty" "$(server_of late)" &
writer=$!
background+=("$writer")
wait_until "the mount is frozen with a dirty page" 60 test -e "$work/is-dirty"
for dir in former walked; do
  chordfs mirror demote /$dir --force
  add_mirror /$dir
done
# Rounds walk the tree after they have passed over an entry.
chordfs snapshot /walked/below mine
mkdir "$a/walked/below/.snapshots"
chordfs mirror sync /walked
rm "$b/outside-too"
chordfs mirror sync /former
is "diverged snapshots after an unlink outside" "$(find "$b/former/.snapshots" -maxdepth 1 -name 'diverged-*')" ''
fails_saying 'mirror' chordfs quota set /former --size 1M
fails_saying 'Read-only file system' tee "$b/outside" <<<stray
fails_saying 'Read-only file system' setfattr -n user.stray "$b/outside"
declare -A round
for dir in former walked; do
  chordfs mirror set /$dir --rate 10K
  head -c 2M /dev/urandom >"$a/$dir/slow"
  chordfs mirror sync /$dir >"$work/log/slow-$dir" 2>&1 &
  round[$dir]=$!
  wait_until "the round is under way" 60 test -e "$b/$dir/slow"
done
kill -s CONT "$(server_of late)"
kill "$writer"
wait "$writer" || true
unmount_ring late
for dir in former walked; do
  chordfs mirror set /$dir --rate 0
  must_fail "a round with a foreign change" wait "${round[$dir]}"
  grep 'late was changed here' "$work/log/slow-$dir"
  chordfs mirror sync /$dir
  is "the foreign write" "$(cat "$b/$dir"/.snapshots/diverged-*/late)" strays
done
chordfs mirror rm /walked
chordfs mirror verify /former
step "a hard link from outside is read-only too; a late write during a round is kept, and not committed"

block=$(find "$work/data/b1/blocks" -type f -size +1000k)
for file in $block; do dd if=/dev/urandom of="$file" bs=4k seek=10 count=1 conv=notrunc status=none; done
stop_node b1
restart_node b1
fails_saying 'unreadable: large' chordfs mirror verify /copies/data
chordfs mirror sync /copies/data
fails_saying DIFFERS chordfs mirror status /copies/data
fails_saying 'found differences' chordfs mirror promote /copies/data
ring_differences() { [ "$({ chordfs status --json || true; } | field "j['mirror_differences']")" = "$1" ]; }
wait_until "the ring's status shows it" 60 ring_differences 1
chordfs mirror sync /copies/data --full
chordfs mirror status /copies/data
wait_until "the ring's status is well again" 60 ring_differences 0
chordfs mirror verify /copies/data
step "verify finds a damaged copy, and status shows that until a full round has replaced it"
no_verify "old snapshots have damaged blocks"
finish
