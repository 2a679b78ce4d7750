#!/usr/bin/env bash
# `class apply` is killed again and again while programs write and nodes die. No byte, time or snapshot changes, and a finished
# run has nothing left to copy. Then files age.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/coding_lib.sh
. "$here/lib/coding_lib.sh"
# shellcheck source=tests/mount/lib/classes_lib.sh
. "$here/lib/classes_lib.sh"

two_disks 2048 2048 a b c
start_hosts a b c
tag_disks a b c
export CHORDFS_VIA
CHORDFS_VIA=$(via a b c)
chordfs class create fast --disks ssd
chordfs class create cold --disks hdd --code 2+1
mount_ring m a b c
m=$(at m)
mkdir -p "$m/top/still/own" "$m/top/busy"
chordfs class set /top/still/own default
for number in $(seq "$(sized 12 60)"); do head -c $((number * 300000 % 5000000 + 1)) /dev/urandom >"$m/top/still/$number"; done
head -c 1M /dev/urandom >"$m/top/still/own/file"
ln "$m/top/still/1" "$m/top/still/linked"
truncate -s 1G "$m/top/still/sparse"
for offset in 3 700 701 90000; do dd if=/dev/urandom of="$m/top/still/sparse" bs=8k seek=$offset count=5 conv=notrunc status=none; done
head -c 8M /dev/urandom >"$work/database"
cp "$work/database" "$m/top/busy/database"
sync "$m"
chordfs snapshot /top before
state_of() { manifest "$1" && (cd "$1" && find . -type f -printf '%P %C@\n' | sort && find . -type f -size -100M | sort | xargs cksum); }
state_of "$m/top/still" >"$work/log/before"
state_of "$m/top/.snapshots/before" >"$work/log/snapshot"
cp --sparse=always "$m/top/still/sparse" "$work/sparse"

step "a dry run changes nothing"
chordfs class set /top fast --dry-run 2>&1 | contains 'snapshots would keep the old blocks'
is "the class after a dry run" "$(chordfs class get /top --json | field "j['class']")" default

step "runs are killed"
# The writer does the same to a local copy, which must be equal in the end.
CHORDFS_TEST=$work python3 - "$m/top/busy/database" "$work/database" "$work/stop" <<'PYTHON' &
import os, random, sys, time
files = [os.open(path, os.O_WRONLY) for path in sys.argv[1:3]]
while not os.path.exists(sys.argv[3]):
    data, offset = random.randbytes(random.choice([8192, 100000])), random.randrange(1000) * 8192
    for file in files:
        os.pwrite(file, data, offset)
    os.fsync(files[0])
    time.sleep(0.02)
PYTHON
writer=$!
background+=("$writer")
names=(a b c) classes=(fast cold) killed=0
for round in $(seq "$(sized 8 40)"); do
  CHORDFS_TEST=$work "$bin/chordfs" class set /top "${classes[round / 2 % 2]}" --force >/dev/null 2>&1 &
  run=$!
  sleep "0.$((RANDOM % 3))$((RANDOM % 10))"
  if [ $((round % 4)) -eq 0 ]; then
    kill_node "${names[round % 3]}"
    sleep 0.3
  fi
  kill -s KILL "$run" 2>/dev/null || true
  wait "$run" 2>/dev/null || killed=$((killed + 1))
  [ $((round % 4)) -ne 0 ] || start_host "${names[round % 3]}" "${names[(round + 1) % 3]}"
done
: >"$work/stop"
wait "$writer" || fail "the writer has failed"
step "$killed runs had not finished"

step "an immutable file is named, and the rest moves"
chordfs class set /top fast
chattr +i "$m/top/busy/database"
fails_saying 'not moved: /top/busy/database: it is immutable' chordfs class set /top cold
chattr -i "$m/top/busy/database"
is "files that were left" "$(chordfs class apply /top --json | field "j['files_moved']")" 1
wait_until "the ring is calm" 300 classes_are_calm
# A node may still be balancing its disks. So the disk does not count, and a file that moves past one search is found by the other.
blocks_of_nodes() { (block_files && block_files) | sed -E 's|.*/data/([^./]*).*/|\1 |' | sort -u; }
blocks_of_nodes >"$work/log/blocks"
is "bytes of a repeated run" "$(chordfs class apply /top --json | field "j['bytes_moved'], j['files_left']")" '(0, 0)'
is "new block files" "$(blocks_of_nodes | comm -13 "$work/log/blocks" -)" ''
for file in still/12 still/sparse busy/database; do is "the blocks of $file" "$(classes_of_file "/top/$file")" cold; done
is "a directory with its own class" "$(classes_of_file /top/still/own/file)" default
remount_ring m a b c
same <(state_of "$m/top/still") "$work/log/before" "the runs have changed files"
same <(state_of "$m/top/.snapshots/before") "$work/log/snapshot" "the runs have changed the snapshot"
cmp "$m/top/busy/database" "$work/database"
cmp "$m/top/still/sparse" "$work/sparse"

step "a file moves although one of its blocks is rewritten all the time"
rm "$work/stop"
CHORDFS_TEST=$work python3 - "$m/top/busy/database" "$work/stop" <<'PYTHON' &
import os, sys
file = os.open(sys.argv[1], os.O_RDWR)
page = os.pread(file, 8192, 0)
while not os.path.exists(sys.argv[2]):
    os.pwrite(file, page, 0)
    os.fsync(file)
PYTHON
writer=$!
background+=("$writer")
for class in fast cold fast; do chordfs class set /top/busy $class; done
: >"$work/stop"
wait "$writer" || fail "the writer has failed"
is "the blocks of the busy file" "$(classes_of_file /top/busy/database)" fast
cmp "$m/top/busy/database" "$work/database"

step "a slow run does not undo a later one"
mkdir -p "$m"/raced/{1..6}
for number in {1..6}; do head -c 8M /dev/urandom >"$m/raced/$number/file"; done
sync "$m"
CHORDFS_TEST=$work "$bin/chordfs" class set /raced fast >"$work/log/slow" &
run=$!
background+=("$run")
until [ -s "$work/log/slow" ] || gone "$run"; do :; done
kill -s STOP "$run" 2>/dev/null || true
chordfs class set /raced cold
kill -s CONT "$run" 2>/dev/null || true
wait "$run"
for number in {1..6}; do is "the blocks of $number/file" "$(classes_of_file "/raced/$number/file")" cold; done

step "a restore keeps moved files, and gives a removed directory its class"
chordfs class set /raced/1 fast
chordfs snapshot /raced kept
rm -r "$m/raced/1"
chordfs class set /raced default
chordfs snapshot restore /raced kept | contains '1 copied.* 5 unchanged'
is "the blocks of the restored file" "$(classes_of_file /raced/1/file)" fast

step "old files age, and return when they are written"
mkdir "$m/projects"
chordfs class set /projects fast
for file in old young; do head -c 1M /dev/urandom >"$m/projects/$file"; done
touch -d '40 days ago' "$m/projects/old"
chordfs class change fast --then cold --after 30d
both() { echo "$(classes_of_file /projects/old) $(classes_of_file /projects/young)"; }
chordfs class apply --ageing /
is "after ageing" "$(both)" 'cold fast'
chordfs class apply /projects
is "after a plain run" "$(both)" 'cold fast'
echo more >>"$m/projects/old"
chordfs class apply --ageing /
is "after a write" "$(both)" 'fast fast'
finish
