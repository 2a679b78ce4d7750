# Sourced by every test here: real nodes on free ports of 127.0.0.1, real mounts, everything below one private directory.
# shellcheck shell=bash disable=SC2034
#
#   start_node NAME [PEER]      PEER: the name of a node, PORT or HOST:PORT. Returns when it serves. $(peer NAME) is HOST:PORT
#   node_host[NAME]=HOST        where it listens, as a peer is typed: [::1]; default: 127.0.0.1
#   node_options=(...)          of all nodes started from then on; mount_options=(...) of all mounts
#   kill_node NAME [SIGNAL]     ends it (KILL) and waits until it is gone; stop_node NAME: by SIGTERM, and it must succeed
#   leave_node NAME VIA [--force]   by `chordfs leave`
#   restart_node NAME [PEER]    again, on its old port and data
#   small_disks MB NAME...      the data of these nodes lies on a tmpfs of that size
#   mount_ring NAME VIA...      at $(at NAME), by way of these nodes. Returns when it serves
#   unmount_ring NAME           and waits until its process has ended well; kill_mount NAME: by SIGKILL, for good
#   may_lose MOUNT PATH...      the mount may log lost changes of these paths (globs). Any other loss fails the test
#   server_of NAME              the process that serves it; mount_pid[NAME] is its keeper
#   wait_whole NAME             until `chordfs status` asked of NAME says that all copies of all arcs are there
#   start_probe RUN MOUNT BOUND · stop_probe RUN     probe.py in the background; that no call failed or took longer
#   step TEXT · fail TEXT · must_fail "what" COMMAND... · wait_until "what" SECONDS COMMAND... · same_tree A B
#   adorned_tree DIR            one of everything that tar and rsync can carry; same_adornments A B: its lists, attributes, devices
#   wide_tree DIR COUNT         so many small files, a hundred to a directory, and one directory that is split
#   is WHAT FOUND EXPECTED · fails_saying PATTERN COMMAND... · field EXPRESSION (of the JSON j) · verifies NAME
#   blocks_of NAME · block_mib_of NAME
#   sized SHORT FULL            prints FULL with CHORDFS_TEST_FULL=1, else SHORT; settings.py has the same for Python
#   time_limit SECONDS          prints SECONDS with CHORDFS_TEST_TIMED=1, else a limit that only a hang exceeds
#   arcs=COUNT                  of rings founded from then on; empty for the node's default
#   verify_ring                 `finish` calls it: `chordfs verify` finds no damage. no_verify REASON: the test leaves some
#   skip REASON · skip_part REASON · root_for WHAT     a test that omits a part runs the rest, and then counts as skipped
#
# With CHORDFS_TEST_LIVED_IN=1, start_ring and mount_ring give a ring with a past: see lived_in_lib.sh.
# As root, a test runs in mount and network namespaces of its own, so that any test may run beside any other.
# When the script ends, however it ends, its mounts, processes and files go; after a failure the ends of all logs are shown.
# A test ends with `finish`; one that cannot run here ends with code 77 and says why.

set -euo pipefail
shopt -s inherit_errexit

# The script restarts itself in new namespaces. The variable holds its process ID, which exec preserves, so a test that
# another test starts gets namespaces of its own.
isolated() { [ "${CHORDFS_TEST_ISOLATED-}" = $$ ]; }
if isolated; then
  ip link set lo up
elif [ "${BASH_SOURCE[-1]}" = "$0" ] && unshare --mount --net ip link set lo up 2>/dev/null; then
  CHORDFS_TEST_ISOLATED=$$ exec unshare --mount --net --propagation private "$BASH" "$0" "$@"
fi

here=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)  # This is tests/mount.
root=$(cd "$here/../.." && pwd)
bin=${CHORDFS_BIN:-$root/build-test/bin}
test_name=$(basename "$0" .sh)
# Not /tmp: that may be memory, and a disk is what the nodes will have.
work=$(mktemp -d "${CHORDFS_TEST_DIR:-/var/tmp}/chordfs-$test_name.XXXXXX")
mkdir "$work/data" "$work/log" "$work/mnt"
cd "$work"
export PYTHONPATH=$here/lib
export PYTHONDONTWRITEBYTECODE=1 LC_ALL=C CHORDFS_NOTES=$work/notes CHORDFS_KEYS=$work/keys CHORDFS_JOIN_WAIT=0
# Tests wait until the files of garbage are gone.
export CHORDFS_QUARANTINE=1
# A version manager's shim for python3 takes ten times as long to start as the interpreter, so PATH bypasses it.
PATH=$(python3 -c 'import os, sys; print(os.path.dirname(sys.executable))'):$PATH

# Sanitizers write their reports to files, because a daemon has no standard error and a test may ignore an exit code.
# Every user may write there, because some tests run the programs without privileges.
sanitizer_logs=$work/log/sanitizer
mkdir -m 1777 "$sanitizer_logs"
export ASAN_OPTIONS=${ASAN_OPTIONS:+$ASAN_OPTIONS:}log_path=$sanitizer_logs/report
export UBSAN_OPTIONS=${UBSAN_OPTIONS:+$UBSAN_OPTIONS:}log_path=$sanitizer_logs/report

full_size() { [ "${CHORDFS_TEST_FULL-}" = 1 ]; }
sized() { if full_size; then echo "$2"; else echo "$1"; fi; }
time_limit() { if [ "${CHORDFS_TEST_TIMED-}" = 1 ] || [ "${1%.*}" -ge 300 ]; then echo "$1"; else echo 300; fi; }

declare -A node_pid=() node_port=() node_host=() node_log=() mount_pid=() runs=()
node_options=()  # Of every node that is started from now on.
mount_options=()
# Three nodes spend over two seconds of CPU time on replicating the default number of arcs, even when these are empty.
arcs=$(sized 32 '')
background=()  # Processes of the test's own that may outlive a failure.

step() { printf '%4ds  %s\n' "$SECONDS" "$*"; }
fail() { printf 'FAILED: %s\n' "$*" >&2; exit 1; }
skip() { printf 'skipped: %s\n' "$*"; exit 77; }
skip_part() { step "left out: $*"; echo "$*" >>"$work/log/skipped"; }
linux_is_at_least() { printf '%s\n' "$1" "$(uname -r)" | sort -C -V; }
root_for() { [ "$(id -u)" -eq 0 ] || { skip_part "$1 needs root"; return 1; }; }

# The timeout is a safety net against a hang, not a measurement. Polling slows down in a long wait, because most
# conditions start processes.
wait_until() {
  local what=$1 timeout=$2 begun=$SECONDS
  shift 2
  until "$@"; do
    [ $((SECONDS - begun)) -lt "$timeout" ] || [ $((SECONDS - begun)) -lt "$(time_limit "$timeout")" ] ||
      fail "gave up waiting: $what"
    case $((SECONDS - begun)) in 0 | 1) sleep 0.05 ;; 2 | 3 | 4) sleep 0.2 ;; *) sleep 0.5 ;; esac
  done
}

must_fail() {
  local what=$1
  shift
  if "$@" >"$work/log/must_fail.out" 2>&1; then fail "went well, but should not: $what"; fi
}

# ---- Processes ----

free_port() { python3 "$here/lib/free_port.py" "${node_port[@]}"; }
peer() { case $1 in *[!0-9]*) if [ -n "${node_port[$1]-}" ]; then echo "${node_host[$1]:-127.0.0.1}:${node_port[$1]}"; else echo "$1"; fi ;; *) echo "$1" ;; esac; }
# A zombie is no longer running, though its number still exists.
running() {
  local state thread
  # The main thread may be a zombie while another one is stuck.
  for thread in /proc/"$1"/task/*/stat; do
    if { read -r state <"$thread"; } 2>/dev/null && [[ ${state##*) } != [ZX]* ]]; then return 0; fi
  done
  return 1
}
gone() { ! running "$1"; }
marked() {  # Every process that a program started by this test is, was forked from, or left in the background.
  local all=(/proc/[0-9]*/environ)  # Before grep and cut start: they may carry the mark, too.
  grep -lszxF "CHORDFS_TEST=$1" "${all[@]}" | cut -d / -f 3 || true
}
new_log() { runs[$1]=$((${runs[$1]:-0} + 1)); log=$work/log/$1.${runs[$1]}.log; : >"$log"; }

serving_or_dead() { grep -q serving "$2" || gone "$1"; }
launch_node() {  # Without waiting until it serves.
  local name=$1 host log arguments=()
  [ -n "${node_port[$name]-}" ] || node_port[$name]=$(free_port)
  if [ $# -ge 2 ]; then
    arguments=("$(peer "$2")")
  elif [ -n "$arcs" ]; then
    arguments=(--arcs "$arcs")
  fi
  new_log "node-$name"
  node_log[$name]=$log
  host=${node_host[$name]:-127.0.0.1}
  host=${host#[}
  CHORDFS_TEST=$work "$bin/chordfs-node" "${node_port[$name]}" "${arguments[@]}" --data "$work/data/$name" \
    --listen "${host%]}" "${node_options[@]}" >"$log" 2>&1 </dev/null &
  node_pid[$name]=$!
}
node_serves() {
  wait_until "node $1 serves" 60 serving_or_dead "${node_pid[$1]}" "${node_log[$1]}"
  running "${node_pid[$1]}" || fail "node $1 ended instead of serving"
}
start_node() { launch_node "$@"; node_serves "$1"; }

# kill_node leaves the process's exit code in $exit_code.
kill_node() {
  local pid=${node_pid[$1]}
  kill -s "${2:-KILL}" "$pid"
  wait_until "node $1 ends after SIG${2:-KILL}" 60 gone "$pid"
  exit_code=0
  wait "$pid" 2>/dev/null || exit_code=$?
  unset "node_pid[$1]"
}
stop_node() {
  kill_node "$1" TERM
  [ "$exit_code" -eq 0 ] || fail "node $1 ended with code $exit_code after SIGTERM"
}
# leave_node NAME VIA [--force]: hands over what it holds; the command returns when that is done, and the process ends by itself.
leave_node() {
  local pid=${node_pid[$1]} code=0
  chordfs leave "$(peer "$1")" --via "$(peer "$2")" "${@:3}" || fail "chordfs leave $1"
  wait_until "node $1 ends after it has left" 60 gone "$pid"
  wait "$pid" || code=$?
  unset "node_pid[$1]"
  [ $code -eq 0 ] || fail "node $1 left and ended with code $code"
}
restart_node() { start_node "$@"; }
small_disks() {  # small_disks MB NAME...: before these nodes start.
  local name
  for name in "${@:2}"; do
    mkdir -p "$work/data/$name"
    mount -t tmpfs -o "size=${1}m" none "$work/data/$name" 2>/dev/null || skip "mounting a tmpfs is not permitted here"
  done
}
kill_all_nodes() {  # At once: one call.
  kill -s KILL "${node_pid[@]}"
  wait "${node_pid[@]}" 2>/dev/null || true
  node_pid=()
}

# Asks the kernel's table only: a stat of a mount whose server is stuck would not return.
is_mounted() { awk -v point="$1" '$5 == point { found = 1 } END { exit !found }' /proc/self/mountinfo; }
not_mounted() { ! is_mounted "$1"; }
at() { echo "$work/mnt/$1"; }
via() {
  local list='' name
  for name in "$@"; do list+=${list:+,}$(peer "$name"); done
  echo "$list"
}

# A mount in a container is synchronous by default, and the tests are to do the same there as on a host.
delegation_option() {
  if [ -n "${CHORDFS_TEST_DIRSYNC-}" ]; then
    echo -odirsync
  elif [[ $bin != "${released-none}" && "${mount_options[*]}" != *dirsync* ]]; then
    echo -onodirsync
  fi
}
mounted_or_dead() { is_mounted "$2" || gone "$1"; }
mount_ring() {
  local name=$1 log
  shift
  mkdir -p "$(at "$name")"
  new_log "mount-$name"
  # In the foreground, for its number and its log; basic.sh and errors.sh let it go to the background.
  # shellcheck disable=SC2046
  CHORDFS_TEST=$work "$bin/chordfs-mount" "$(at "$name")" --via "$(via "$@")" -f "${mount_options[@]}" \
    $(delegation_option) >"$log" 2>&1 </dev/null &
  mount_pid[$name]=$!
  wait_until "mount $name serves" 60 mounted_or_dead "${mount_pid[$name]}" "$(at "$name")"
  is_mounted "$(at "$name")" || fail "mount $name ended instead of serving"
  timeout 60 stat -f "$(at "$name")" >/dev/null || fail "mount $name does not answer"
}

# Busy for as long as a program that was just killed has not let go of its files.
unmounted() { fusermount3 -u "$(at "$1")" 2>>"$work/log/unmount"; }
has_reported_loss() {
  local log=$work/log/mount-$1.${runs[mount-$1]:-0}.log
  grep -qs 'cached changes were lost' "$log" && [ -n "$(lost_paths "$log")" ]
}
# Paths begin at the ring's root. The log has "inode HEX" for a file without a name, or while the ring does not answer.
may_lose() { printf '%s\n' "${@:2}" >>"$work/log/may-lose-$1"; }
may_lose_file() {  # may_lose_file MOUNT PATH: also under its number.
  may_lose "$1" "$2"
  [ ! -e "$(at "$1")$2" ] || may_lose "$1" "$(printf 'inode %x' "$(stat -c %i "$(at "$1")$2")")"
}
lost_paths() { sed -nE 's/^(.*\[error\] )?(.*) has lost changes: .*/\2/p' "$1" | sort -u; }
is_named_loss() {  # is_named_loss MOUNT PATH
  local pattern
  [ -e "$work/log/may-lose-$1" ] || return 1
  while IFS= read -r pattern; do
    # shellcheck disable=SC2053
    [[ ${2#"${tests_top-}"} != $pattern ]] || return 0
  done <"$work/log/may-lose-$1"
  return 1
}
check_losses() {
  local log name path unnamed=''
  for log in "$work"/log/mount-*.log; do
    [ -e "$log" ] || continue
    name=${log#"$work"/log/mount-}
    name=${name%.*.log}
    while IFS= read -r path; do
      if is_named_loss "$name" "$path"; then step "mount $name has lost changes of $path"; else unnamed+=" $name:$path"; fi
    done < <(lost_paths "$log")
  done
  [ -z "$unnamed" ] || fail "changes were lost that may_lose does not name:$unnamed"
}
unmount_ring() {
  local pid=${mount_pid[$1]} code=0
  wait_until "fusermount3 -u $1" 60 unmounted "$1"
  wait_until "mount $1 ends" 60 gone "$pid"
  wait "$pid" 2>/dev/null || code=$?
  unset "mount_pid[$1]"
  # check_losses judges the paths.
  if [ $code -eq 1 ] && has_reported_loss "$1"; then return; fi
  [ $code -eq 0 ] || fail "mount $1 ended with code $code"
}
server_of() { pgrep -n -P "${mount_pid[$1]}"; }
# A killed worker can deadlock in the kernel until its connection is aborted (fuse/mount/restart/KEEPER.md).
gone_or_aborted() {  # gone_or_aborted PID MOUNT ABORT-AT
  running "$1" || return 0
  [ "$SECONDS" -lt "$3" ] || umount -c -f "$(at "$2")" 2>/dev/null || true
  return 1
}
# As if its machine died: the keeper first, which would start another server.
kill_mount_processes() {
  local server
  server=$(server_of "$1")
  kill -s KILL "${mount_pid[$1]}" "$server"
  wait "${mount_pid[$1]}" 2>/dev/null || true
  wait_until "mount $1 is gone" 60 gone_or_aborted "$server" "$1" $((SECONDS + 10))
  unset "mount_pid[$1]"
}
# Programs that have files open there must end by themselves.
kill_mount() {
  kill_mount_processes "$1"
  not_mounted "$(at "$1")" || wait_until "fusermount3 -u $1" 60 unmounted "$1"
}
remount_ring() { unmount_ring "$1"; mount_ring "$@"; }

chordfs() { CHORDFS_TEST=$work timeout 300 "$bin/chordfs" "$@"; }
field() { python3 -c 'import json, sys; j = json.load(sys.stdin); print(eval(sys.argv[1]))' "$1"; }  # field "j['bytes']"
# The exit code of `chordfs status` is 1 whenever a replica lags, which on a busy machine may be at any time.
status_text() { chordfs status "$@" || true; }
status() { status_text --json | field "$1"; }
holds() { [ "$(status "$1")" = True ]; }
# Unlike grep -q, this reads all its input. Otherwise the writer could die of SIGPIPE, and pipefail would report that.
contains() { grep "$@" >/dev/null; }  # COMMAND | contains [GREP-OPTION...] PATTERN
is() { [ "$2" = "$3" ] || fail "$1: '$2', not '$3'"; }  # is WHAT FOUND EXPECTED
fails_saying() {  # fails_saying PATTERN COMMAND...: it fails, and says so.
  must_fail "${*:2}" "${@:2}"
  grep -q -- "$1" "$work/log/must_fail.out" || fail "${*:2}: $(cat "$work/log/must_fail.out")"
}
verifies() { chordfs verify --via "$(peer "$1")" >"$work/log/verify" 2>&1; }
blocks_of() { find "$work/data/$1/blocks" -type f -not -name '.put-*' 2>/dev/null | wc -l; }
block_mib_of() { find "$work/data/$1/blocks" -type f -not -name '.put-*' -printf '%s\n' | awk '{ sum += $1 } END { print int(sum / 2^20) }'; }
inodes_in_ring() { chordfs ring --via "$(peer "$1")" --json | field 'sum(node.get("inodes", 0) for node in j["nodes"])'; }
# The ring as seen from NAME has exactly so many nodes.
ring_has() { [ "$(chordfs ring --via "$(peer "$1")" --json 2>/dev/null | python3 "$here/lib/ring_facts.py" nodes)" = "$2" ]; }
# Its exit code: every arc has all the copies that so many nodes can hold, and nothing is being filled.
whole() { chordfs status --via "$(peer "$1")" --json >"$work/log/status" 2>&1; }
wait_whole() {  # wait_whole NAME [SECONDS]
  local end=$((SECONDS + $(time_limit "${2:-300}")))
  until whole "$1"; do
    [ "$SECONDS" -lt "$end" ] || { head -c 4000 "$work/log/status" >&2; fail "gave up waiting: all copies are there"; }
    sleep 0.2
  done
}
# A sanitized node that replicates the default number of arcs on a busy machine answers too late for the programs.
wait_whole_if_sanitized() { ! grep -qs '^CHORDFS_SANITIZE:STRING=.' "$bin/../CMakeCache.txt" || wait_whole "$1" 900; }
start_ring() {  # start_ring NAME...: the first alone, the others join through it; returns when all know all.
  local first=$1 name
  start_node "$first"
  if [ -n "${CHORDFS_TEST_BRIEF-}" ]; then  # old_kernel.sh: one node goes by all these names.
    for name in "${@:2}"; do node_port[$name]=${node_port[$first]}; done
    return
  fi
  for name in "${@:2}"; do start_node "$name" "$first"; done
  wait_until "the ring has $# nodes" 60 ring_has "$first" $#
}

# ---- The probe ----

declare -A probe_pid=()
start_probe() {  # start_probe RUN MOUNT BOUND: in MOUNT/probe-RUN; returns when it is under way.
  local top
  top=$(at "$2")/probe-$1
  rm -f "$work/stop-probe-$1"
  CHORDFS_TEST=$work python3 "$here/lib/probe.py" "$top" "$work/stop-probe-$1" --bound "$(time_limit "$3")" \
    >"$work/log/probe-$1" 2>"$work/log/probe-$1.err" &
  probe_pid[$1]=$!
  background+=("${probe_pid[$1]}")
  probing() { [ -e "$top/20/synced" ] || gone "${probe_pid[$1]}"; }
  wait_until "the probe is under way" 60 probing "$1"
  running "${probe_pid[$1]}" || { cat "$work/log/probe-$1.err" >&2; fail "the probe ended at once"; }
}
stop_probe() {
  local code=0
  : >"$work/stop-probe-$1"
  wait_until "the probe ends" 120 gone "${probe_pid[$1]}"
  wait "${probe_pid[$1]}" || code=$?
  unset "probe_pid[$1]"
  python3 "$here/lib/probe_line.py" <"$work/log/probe-$1" || { cat "$work/log/probe-$1"* >&2; fail "the probe says nothing"; }
  [ $code -eq 0 ] || { cat "$work/log/probe-$1"* >&2; fail "$1: a call failed or took over its bound"; }
}

# ---- Trees ----

# Name, type, mode, owner, time of change, links, size, target of each object (a directory's size is its file system's
# affair). `checksums` adds what is in the files.
manifest() {
  (cd "$1" && find . ! -type d -printf '%P %y %m %U:%G %T@ %n %s %l\n' -o -printf '%P %y %m %U:%G %T@\n' | sort)
}
checksums() { (cd "$1" && find . -type f -print0 | sort -z | xargs -0 -r sha256sum); }
same() { cmp -s "$1" "$2" || { diff "$1" "$2" | head -20 >&2; fail "$3"; }; }
same_tree() {
  # To diff, two fifos or devices always differ; what each is, the manifest tells.
  diff -r --no-dereference "$1" "$2" 2>&1 | grep -vE ' is a (fifo|block special file|character special file) while ' >"$work/log/diff" || true
  [ ! -s "$work/log/diff" ] || { head -20 "$work/log/diff" >&2; fail "contents differ: $1 $2"; }
  manifest "$1" >"$work/log/manifest.1"
  manifest "$2" >"$work/log/manifest.2"
  same "$work/log/manifest.1" "$work/log/manifest.2" "attributes differ: $1 $2"
}
# large_file PROGRAM TARGET copies one of the programs as sample data of several blocks. The short size takes only its
# beginning, because debug information and sanitizers make a program many times as large.
large_file() {
  cp --attributes-only "$bin/$1" "$2"
  if full_size; then cat "$bin/$1"; else head -c 4500000 "$bin/$1"; fi >"$2"
}
# Real files of /usr/include (some thousand at full size), in a directory of the test's own, with large ones among them.
real_tree() {
  local part parts=(linux c++ openssl google "$(uname -m)-linux-gnu" rocksdb)
  full_size || parts=(linux/netfilter linux/usb openssl)
  mkdir -p "$1"
  for part in "${parts[@]}"; do
    [ ! -d "/usr/include/$part" ] || cp -a "/usr/include/$part" "$1/"
  done
  # The programs themselves: several blocks each.
  for part in chordfs chordfs-node; do large_file "$part" "$1/$part"; done
  ln -s nowhere/at/all "$1/dangling"
  ln "$1/chordfs" "$1/chordfs.link"
}
wide_tree() {
  python3 - "$1" "$2" <<'PYTHON'
import os, sys
top, count = sys.argv[1], int(sys.argv[2])
for number in range(count):
    folder = f"{top}/crowded" if number < min(count // 2, 4500) else f"{top}/{number // 1000}/{number // 100}"
    os.makedirs(folder, exist_ok=True)
    with open(f"{folder}/{number}", "w") as file:
        file.write(f"{number}\n" * (number % 50))
PYTHON
}
# One of everything that tar and rsync can carry: lists, attributes, holes, links, devices where we may make them.
adorned_tree() {
  mkdir -p "$1/dir/below" "$1/default" "$1/plain"
  seq 1000 >"$1/dir/file"
  ln "$1/dir/file" "$1/dir/below/linked"
  ln -s ../dir/file "$1/plain/pointing"
  mkfifo "$1/plain/fifo"
  printf 'start' >"$1/holes"
  truncate -s 20M "$1/holes"
  printf 'middle' | dd of="$1/holes" bs=1 seek=9000000 conv=notrunc status=none
  printf 'x' >"$1/dir/"$'a name\nof two lines'
  setfacl -m u:12:rw,g:34:r,m::rw "$1/dir/file"
  setfacl -m d:u:12:rwx,d:g::rx,u:77:x "$1/default"
  echo inherits >"$1/default/inherits"  # Lists of its own, from the directory's default.
  setfattr -n user.short -v value "$1/dir/file"
  setfattr -n user.empty "$1/dir"
  setfattr -n user.bytes -v "0s$(head -c 2000 /dev/zero | tr '\0' '\377' | base64 -w 0)" "$1/holes"
  chmod 4755 "$1/dir/below"
  chmod 1777 "$1/plain"
  touch -hd '1969-12-31 23:59:58.123456789 UTC' "$1/plain/pointing"
  touch -d '2106-02-07 06:28:17.000000001 UTC' "$1/holes"
  if root_for "making devices and trusted attributes"; then
    mknod "$1/plain/character" c 200 7
    mknod "$1/plain/block" b 200 300
    chown 1234:5678 "$1/default/inherits"
    chown -h 4321:8765 "$1/plain/pointing"
    large_file chordfs "$1/capable"
    setfattr -n security.capability -v 0x0100000200200000000000000000000000000000 "$1/capable"  # cap_net_raw+ep
    setfattr -n trusted.secret -v hidden "$1/dir"
    setfattr -h -n trusted.pointing -v link "$1/plain/pointing"
  fi
}
# What `same_tree` does not compare: lists, attributes, devices.
same_adornments() {
  adornments "$1" >"$work/log/adornments.1"
  adornments "$2" >"$work/log/adornments.2"
  same "$work/log/adornments.1" "$work/log/adornments.2" "lists or attributes differ: $1 $2"
}
adornments() {
  (cd "$1" && find . -print0 | sort -z | xargs -0 getfattr -hd -m - -e hex && find . ! -type l -print0 | sort -z | xargs -0 getfacl -pn &&
    find . '(' -type b -o -type c ')' -print0 | sort -z | xargs -0 -r stat -c '%n %t %T')
}

# ---- The end ----

mounts_have_ended() {
  local pid
  for pid in $(marked "$work"); do
    if grep -qsxE 'chordfs-(mount|keeper)' "/proc/$pid/comm"; then return 1; fi
  done
}
# A ring may end with a node down, or while it repairs. So damage always fails, and other findings only if they last
# although the ring counts as healthy.
verify_ring() {
  local name report=$work/log/final-verify answering=''
  local harmless="('no_leader', 'no_answer', 'changing', 'files_unchecked', 'block_missing', 'block_differs', 'block_bad')"
  for name in $(printf '%s\n' "${!node_pid[@]}" | sort); do
    [ -n "${node_port[$name]-}" ] || continue
    if chordfs verify --via "$(peer "$name")" --json >"$report" 2>"$report.err"; then return; fi
    if [ -s "$report" ]; then
      is "damage that verify finds" "$(field "[f for f in j['findings'] if f['kind'] not in $harmless][:10]" <"$report")" '[]'
      if whole "$name"; then wait_until "verify is clean on a healthy ring" 120 verifies "$name"; fi
      return
    fi
    if ring_answers "$name"; then answering="$name: $(cat "$report.err")"; fi
  done
  [ -z "$answering" ] || fail "verify gives no report through $answering"
  [ ${#node_pid[@]} -eq 0 ] || step "not verified: no node answers the test's own network and key"
}
ring_answers() { chordfs ls / --via "$(peer "$1")" >/dev/null 2>&1; }
no_verify() { verify_skipped=$*; }
# The last line of every test: what went well must also end well.
finish() {
  local name
  ! declare -F before_finish >/dev/null || before_finish
  for name in "${!mount_pid[@]}"; do unmount_ring "$name"; done
  # A mount in the background closes its session after umount(8) has returned, and needs the nodes for that.
  wait_until "all mounts end" 60 mounts_have_ended
  check_losses
  [ -n "${verify_skipped-}" ] || verify_ring
  for name in "${!node_pid[@]}"; do stop_node "$name"; done
  [ -z "$(marked "$work")" ] || fail "processes are left: $(marked "$work")"
  if grep -slE 'Sanitizer|bug at ' "$work"/log/{node,mount}-*.log; then fail "see these logs"; fi
  [ -z "$(ls -A "$sanitizer_logs")" ] || fail "a sanitizer has reported an error"
  [ ! -e "$work/log/skipped" ] || skip "$(sort -u "$work/log/skipped" | paste -sd ';'); all other steps passed"
  finished=yes
}

mount_points() { awk -v below="$work/" 'index($5, below) == 1 { print $5 }' /proc/self/mountinfo; }
show_logs() {
  local log name
  for name in "${!node_port[@]}"; do
    running "${node_pid[$name]-}" || continue
    echo "---- chordfs status, from node $name"
    CHORDFS_TEST=$work timeout 20 "$bin/chordfs" status --via "$(peer "$name")" 2>&1
    break
  done
  for log in "$work"/log/{node,mount}-*.log; do
    [ ! -e "$log" ] || { echo "---- $(basename "$log"), its last ${CHORDFS_TEST_TAIL:-25} lines"; tail -n "${CHORDFS_TEST_TAIL:-25}" "$log"; }
  done
  for log in "$sanitizer_logs"/*; do
    [ ! -e "$log" ] || { echo "---- sanitizer $(basename "$log")"; head -n 200 "$log"; }
  done
}
clean_up() {
  local code=$? pids point
  trap - EXIT INT TERM HUP
  trap '' PIPE  # The reader of the output may be gone.
  set +e
  if [ $code -eq 0 ] && [ -z "${finished-}" ]; then
    echo "FAILED: $test_name does not end with finish" >&2
    code=1
  fi
  [ $code -eq 0 ] || [ $code -eq 77 ] || show_logs >&2
  [ -z "${at_end-}" ] || "$at_end"  # A function of the test's own.
  disown -a 2>/dev/null  # Else the shell reports each as killed.
  [ ${#background[@]} -eq 0 ] || kill -s KILL "${background[@]}" 2>/dev/null
  mount_points | while read -r point; do timeout 10 fusermount3 -u "$point" 2>/dev/null; done
  pids=$(marked "$work")
  # shellcheck disable=SC2086
  [ -z "$pids" ] || kill -s KILL $pids 2>/dev/null
  mount_points | while read -r point; do fusermount3 -uz "$point" 2>/dev/null || umount -l "$point"; done
  if [ -n "${CHORDFS_TEST_KEEP-}" ]; then echo "kept: $work"; else rm -rf --one-file-system "$work"; fi
  case $code in 0) echo "passed: $test_name" ;; 77) ;; *) echo "failed: $test_name (code $code)" ;; esac
  exit $code
}
trap clean_up EXIT
trap 'exit 130' INT TERM HUP

[ -e /dev/fuse ] || skip "there is no /dev/fuse here"
for program in chordfs-node chordfs-mount chordfs; do
  [ -x "$bin/$program" ] || fail "$bin/$program is missing: build first, or set CHORDFS_BIN"
done
# shellcheck source=tests/mount/lib/lived_in_lib.sh
[ -z "${CHORDFS_TEST_LIVED_IN-}" ] || . "$here/lib/lived_in_lib.sh"
