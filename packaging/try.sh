#!/usr/bin/env bash
# ChordFS in one go: installs what building needs (as root), builds, starts a ring of five nodes on this machine,
# mounts it, copies a real file in and out again, shows where it went, and clears everything away.
#
#   packaging/try.sh [--keep]     --keep: leave the ring and the mount running, and say how to stop them
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

case $* in
  '') keep= ;;
  --keep) keep=yes ;;
  *) echo "usage: $0 [--keep]" >&2; exit 2 ;;
esac
nodes=5
port=${CHORDFS_TRY_PORT:-6000}
bin=$PWD/build/bin

say() { if [ -t 1 ]; then printf '\n\033[1m%s\033[0m\n' "$*"; else printf '\n%s\n' "$*"; fi; }
show() { printf '$ %s\n' "${*//"$bin/"/}"; "$@"; }

say "Packages that the build needs"
show packaging/install-build-deps.sh build

say "The build; the first one takes several minutes"
show cmake -S . -B build -G Ninja -DCHORDFS_TESTS=OFF --log-level=WARNING
# Ninja's default of two jobs more than there are cores only costs time and memory with units as large as these.
NINJA_STATUS='[%f/%t, %e s] ' show cmake --build build --parallel "${CMAKE_BUILD_PARALLEL_LEVEL:-$(nproc)}"

dir=$(mktemp -d /var/tmp/chordfs-try.XXXXXX)
export CHORDFS_NOTES=$dir/notes CHORDFS_KEYS=$dir/keys
mnt=$dir/mnt
pids=()
stop() {
  # The mount's processes close their session after the unmount, and need the nodes for that.
  if fusermount3 -u "$mnt" 2>/dev/null; then
    local end=$((SECONDS + 30))
    while [ "$SECONDS" -lt "$end" ] && grep -qszxF "$mnt" /proc/[0-9]*/cmdline; do sleep 0.1; done
  fi
  [ ${#pids[@]} -eq 0 ] || { kill "${pids[@]}" 2>/dev/null || true; wait "${pids[@]}" 2>/dev/null || true; }
  fusermount3 -uz "$mnt" 2>/dev/null || true
  rm -rf --one-file-system "$dir"
}
trap stop EXIT
trap 'exit 130' INT TERM

serves() {  # Until the node says so; its log, if it ends instead.
  until grep -qs serving "$dir/node$1.log"; do
    kill -0 "${pids[$1]}" 2>/dev/null || { cat "$dir/node$1.log" >&2; return 1; }
    sleep 0.1
  done
}

# A position's share of the circle reaches back to its predecessor. The shares overlap while a position has not yet learnt of a
# new predecessor, so they add up to the whole circle only when every position knows the right one.
settled() {
  local ring
  "$bin/chordfs" status --via "$port" >/dev/null 2>&1 || return 1
  ring=$("$bin/chordfs" ring --via "$port" --json 2>/dev/null) || return 1
  [ "$(grep -o '"endpoint"' <<<"$ring" | wc -l)" -eq "$nodes" ] || return 1
  grep -oE '"share": ?[^,}]+' <<<"$ring" |
    LC_ALL=C awk -F : '{ sum += $2; if ($2 + 0 == 0) unknown = 1 } END { exit unknown || sum < 0.999999 || sum > 1.000001 }'
}

say "A ring of $nodes nodes on this machine"
mkdir "$mnt"
for node in $(seq 0 $((nodes - 1))); do
  arguments=($((port + node)))
  [ "$node" -eq 0 ] || arguments+=("$port")
  echo "\$ chordfs-node ${arguments[*]} &"
  "$bin/chordfs-node" "${arguments[@]}" --data "$dir/data$node" --listen 127.0.0.1 >"$dir/node$node.log" 2>&1 </dev/null &
  pids[node]=$!
  serves "$node"
done
echo "Waiting until the nodes have divided the circle among them, and all copies are in place"
begun=$SECONDS
until settled; do
  if [ $((SECONDS - begun)) -ge 300 ]; then
    echo "The ring has not settled in five minutes:" >&2
    "$bin/chordfs" status --via "$port" >&2 || true
    exit 1
  fi
  sleep 0.5
done
echo "The ring has settled after $((SECONDS - begun)) s"

say "Mounted through one of them"
show "$bin/chordfs-mount" "$mnt" --via $((port + 3))

say "A real file in and out"
file=$(readlink -f "$(command -v bash)")
show mkdir "$mnt/programs"
show cp "$file" "$mnt/programs/"
show ls -l "$mnt/programs"
(cd "$(dirname "$file")" && sha256sum "$(basename "$file")") >"$dir/sums"
show cp "$mnt/programs/$(basename "$file")" "$dir/out"
echo "  on the disk: $(cut -d ' ' -f 1 "$dir/sums")"
echo "  in the ring: $(cd "$mnt/programs" && sha256sum "$(basename "$file")" | cut -d ' ' -f 1)"
(cd "$mnt/programs" && sha256sum --quiet -c "$dir/sums")
show cmp "$file" "$dir/out"

say "The ring, and where the file is"
show "$bin/chordfs" ring --via "$port"
show "$bin/chordfs" locate "/programs/$(basename "$file")" --trace --via "$port"

if [ -n "$keep" ]; then
  trap - EXIT
  say "It goes on running"
  echo "mounted at: $mnt"
  echo "to stop it: fusermount3 -u $mnt; kill ${pids[*]}; rm -rf $dir"
  exit 0
fi
trap - EXIT
stop
say "The same bytes came back. Cleared away."
