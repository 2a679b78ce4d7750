#!/usr/bin/env bash
# A mount outlives its process: programs notice nothing of kill -9, a crash or --replace but a pause.
# CHORDFS_TEST_KILLS and CHORDFS_TEST_MIB say how often it is killed, and how large the file is that is written meanwhile.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

kills=${CHORDFS_TEST_KILLS:-$(sized 8 50)} mib=${CHORDFS_TEST_MIB:-$(sized 4 64)} tree=/usr/include/$(sized arpa openssl)
[ -z "${CHORDFS_TEST_BRIEF-}" ] || kills=8 mib=4 tree=/usr/include/arpa
# This test sends SIGSEGV on purpose, which AddressSanitizer would report as an error.
ASAN_OPTIONS+=:handle_segv=0
part() { CHORDFS_TEST=$work timeout 900 python3 "$here/crashes/keeper.py" "$@"; }
# A copy of the program, which can be replaced.
install_program() { install -D "$1" "$work/bin/new" && mv "$work/bin/new" "$work/bin/chordfs-mount"; }
replace() { "$bin/chordfs-mount" --replace "$@"; }
longest=0
end_server() {  # end_server SIGNAL: returns when the next one answers.
  local server begun=${EPOCHREALTIME/./} took
  server=$(server_of m)
  kill -s "$1" "$server"
  wait_until "the server is gone" 60 gone "$server"
  # The kernel may answer a plain stat by itself.
  timeout 120 stat -f "$m" >/dev/null || fail "no answer after SIG$1"
  took=$(((${EPOCHREALTIME/./} - begun) / 1000))
  longest=$((took > longest ? took : longest))
}

start_ring a b c
wait_whole a
install_program "$bin/chordfs-mount"
bin=$work/bin mount_ring m a
mount_ring other b
m=$(at m)

mkdir "$m/held"
part held "$m/held" "$(at other)/held" "${mount_pid[m]}" || fail "what programs hold"
step "open files, listings, mappings, locks and those who wait for them go on"

cp -a "$tree" "$work/tree"
git init -q --bare "$work/repository"
git --git-dir "$work/repository" --work-tree "$work/tree" add .
git --git-dir "$work/repository" --work-tree "$work/tree" -c user.name=test -c user.email=test commit -qm All
copy() { cp -a "$work/tree" "$m/copy$1" && same_tree "$work/tree" "$m/copy$1"; }
clone() { git clone -q --no-local "$work/repository" "$m/clone$1" && diff -r -x .git "$work/tree" "$m/clone$1"; }
until_stopped() {
  local count=0
  while [ $count -eq 0 ] || [ ! -e "$work/stop" ]; do
    "$1" $count || return 1
    count=$((count + 1))
  done
  echo "$count times"
}
declare -A program=()
begin() {
  "${@:2}" >"$work/log/$1" 2>&1 &
  program[$1]=$!
  background+=($!)
}
mkdir "$m/rounds"
begin rounds part rounds "$m/rounds" "$work/stop"
begin stream part stream "$m/stream" "$mib" "$work/stop"
begin cp until_stopped copy
begin git until_stopped clone
for ((round = 1; round <= kills; ++round)); do
  sleep "0.$((round * 7 % 4))$((round % 10))"  # The programs are at another step each time.
  end_server KILL
  [ $((round % 8)) -ne 4 ] || end_server SEGV
  [ $((round % 8)) -ne 0 ] || { install_program "$bin/chordfs-mount" && replace "$m"; } || fail "--replace"
done
: >"$work/stop"
for name in "${!program[@]}"; do
  wait "${program[$name]}" || fail "$name: $(tail -n 20 "$work/log/$name")"
  step "$name: $(cat "$work/log/$name")"
done
same_tree "$work/tree" "$(at other)/copy0"
git -C "$(at other)/clone0" fsck --strict || fail "the clone, through another mount"
step "$kills kills; the longest pause was $longest ms"

if root_for "--replace by another user"; then
  for pid in "${mount_pid[m]}" "$(server_of m)"; do
    [ "/proc/$pid/exe" -ef "$work/bin/chordfs-mount" ] || fail "process $pid runs the program that was replaced"
  done
  chmod 755 "$work"
  must_fail "--replace by another user" setpriv --reuid 65534 --regid 65534 --clear-groups "$work/bin/chordfs-mount" --replace "$m"
  grep -q 'only root and the user who mounted' "$work/log/must_fail.out" || fail "$(cat "$work/log/must_fail.out")"
fi
refused() {  # refused PATH WORDS
  must_fail "--replace: $2" replace "$1"
  grep -q "$2" "$work/log/must_fail.out" || fail "--replace says: $(cat "$work/log/must_fail.out")"
}
refused "$work" 'no ChordFS is mounted here'
code=0
"$bin/chordfs-mount" --reads-memory-format 0 || code=$?
is "the answer for another memory format" $code 1
install_program /bin/true
refused "$m" 'cannot take over a mount of version'
echo still >"$m/still"
step "a program that cannot go on with the mount does not get it"

if [ -z "${CHORDFS_TEST_BRIEF-}" ]; then
  kill_node a
  end_server KILL
  [ "$(cat "$m/still")" = still ] || fail "without the node that the mount was told of"
  step "the next server knows all nodes"
fi

server=$(server_of m)
kill -s KILL "${mount_pid[m]}"
wait "${mount_pid[m]}" 2>/dev/null || true
unset 'mount_pid[m]'
refused "$m" 'its supervisor process was killed'
wait_until "the mount logs that it is unprotected" 60 grep -q 'will not survive a crash' "$work/log/mount-m.1.log"
echo alone >"$m/still"
wait_until "fusermount3 -u m" 60 unmounted m
wait_until "the server ends" 60 gone "$server"
[ "$(cat "$(at other)/still")" = alone ] || fail "what was written without a keeper"
step "a mount goes on without its keeper"

# The write of a part of a page keeps it locked while it waits for its turn, and a drop of pages waits for that.
overwrite() {
  exec python3 -c 'import os, random, sys
file = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
for number in range(10_000_000):
    os.pwrite(file, b"x" * 5000, random.randrange(100) * 5000)
    if number % 10 == 0:
        os.pread(file, 5000, random.randrange(100) * 5000)
    if number == 100:
        print("busy", flush=True)' "$1/contended" 2>/dev/null
}
if [ -z "${CHORDFS_TEST_BRIEF-}" ]; then
  overwrite "$(at other)" >/dev/null &
  rival=$!
  background+=("$rival")
  for _ in $(seq "$(sized 4 12)"); do
    mount_ring killed b
    rm -f "$work/busy"
    overwrite "$(at killed)" >"$work/busy" &
    writer=$!
    wait_until "the program writes" 60 test -s "$work/busy"
    kill_mount_processes killed
    wait_until "the program of a killed mount fails" 60 gone "$writer"
    wait_until "fusermount3 -u killed" 60 unmounted killed
  done
  kill "$rival"
  wait "$rival" || true
  step "a mount whose processes are all killed fails its programs' calls"
fi

has_given_up() { grep -q 'have crashed in a row' "$work/log/mount-other.1.log"; }
crash() {
  # A child that the keeper has after giving up is the tracer of LeakSanitizer, which would report the signal.
  if server=$(server_of other) && ! has_given_up; then kill -s SEGV "$server" 2>/dev/null || true; fi
  gone "${mount_pid[other]}"
}
wait_until "the keeper gives up" 120 crash
if wait "${mount_pid[other]}"; then fail "a keeper that gave up ends with 0"; fi
unset 'mount_pid[other]'
has_given_up || fail "the log does not say why"
must_fail "a listing of a mount without a server" ls "$(at other)"
wait_until "fusermount3 -u other" 60 unmounted other
step "servers that crash at once are not started for ever"
finish
