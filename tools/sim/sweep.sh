#!/usr/bin/env bash
# Many seeds of a scenario, with the fastest simulator that this machine can build: the compiler is told by a first run what is
# hot (half as much CPU a seed as the ordinary build). Prints what broke as it breaks, and in the end the sums of all counts.
#
#   tools/sim/sweep.sh [SCENARIO [FIRST [LAST]]]     default: replicas 1 20000. Ctrl-C ends it; what was run is summed up
#
# CHORDFS_JOBS: how many at once (default: one a processor). Builds in build-sweep/ of the checkout; at the lowest priority.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
scenario=${1:-replicas} first=${2:-1} last=${3:-20000}
jobs=${CHORDFS_JOBS:-$(nproc)}
portion=40
dir=$PWD/build-sweep
out=$dir/$scenario
renice -n 19 $$ >/dev/null
[ ! -w /proc/self/autogroup ] || echo 19 >/proc/self/autogroup

build() {  # build FOLDER COMPILER-OPTIONS
  cmake -S . -B "$dir/$1" -G Ninja -DCHORDFS_TESTS=ON -DCMAKE_BUILD_TYPE=Release -DCMAKE_CXX_FLAGS="-march=native $2" >/dev/null
  ninja -C "$dir/$1" -j "$jobs" bin/chordfs-sim | tail -n 1
}

packaging/install-build-deps.sh
if [ ! -e "$dir/profile" ]; then
  build first "-fprofile-generate=$dir/raw"
  "$dir/first/bin/chordfs-sim" run "$scenario" --seed 101 --seeds 5 | tail -n 1
  llvm-profdata-19 merge -o "$dir/profile" "$dir/raw"
fi
build second "-flto=thin -fprofile-use=$dir/profile -Wno-profile-instr-unprofiled -Wno-profile-instr-out-of-date -Wno-backend-plugin"

sum_up() {
  echo "$(cat "$out"/* | grep -c ": held") held, $(cat "$out"/* | grep -c ": BROKEN") broken, of seeds $first to $last of $scenario"
  cat "$out"/* | awk -F', ' '/: (held|BROKEN)/ { for (i = 3; i <= NF; ++i) { n = $i; sub(/^[0-9]+ /, "", n); sum[n] += $i } }
    END { for (n in sum) printf "%15d %s\n", sum[n], n }' | sort -k 2
}
trap 'sum_up; exit 130' INT TERM
rm -rf "$out"
mkdir -p "$out"
# shellcheck disable=SC2016
seq "$first" $portion "$last" | xargs -P "$jobs" -I{} bash -c '
  count=$(('"$last"' - {} + 1)); [ $count -lt '$portion' ] || count='$portion'
  "'"$dir"'/second/bin/chordfs-sim" run '"$scenario"' --seed {} --seeds $count >"'"$out"'/{}" || grep -A 1 BROKEN "'"$out"'/{}" | cut -c 1-300' || true
sum_up
! grep -q BROKEN "$out"/*
