#!/usr/bin/env bash
# Runs many seeds of a scenario. Prints what broke as it breaks, and in the end the sums of all counts.
#
#   tools/sim/sweep.sh [--lines] [SCENARIO [FIRST [LAST]]]   default: swarm 1 10000. Ctrl-C ends it; what was run is summed up
#
# A sweep of the swarm also fails if it has never reached one of the coverage points (REACHED in the code).
# --lines builds with Clang for llvm-cov, and reports the line coverage of the filesystem and of replication.
# CHORDFS_JOBS: how many at once (default: one a processor). It writes to build-sweep/, and runs at the lowest priority.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
kind=plain
[ "${1-}" != --lines ] || { kind=lines; shift; }
scenario=${1:-swarm} first=${2:-1} last=${3:-10000}
jobs=${CHORDFS_JOBS:-$(nproc)}
portion=40
dir=$PWD/build-sweep
out=$dir/$scenario
renice -n 19 $$ >/dev/null
[ ! -w /proc/self/autogroup ] || echo 19 >/proc/self/autogroup

packaging/install-build-deps.sh
if [ $kind = lines ]; then
  build=$dir/lines
  options=(-DCMAKE_CXX_COMPILER=clang++-22 -DCMAKE_CXX_FLAGS='-fprofile-instr-generate -fcoverage-mapping')
  rm -rf "$dir/counts"
  export LLVM_PROFILE_FILE=$dir/counts/%${jobs}m
else
  build=$PWD/build-test
  options=()
fi
cmake -S . -B "$build" -G Ninja -DCHORDFS_TESTS=ON "${options[@]}" >/dev/null
ninja -C "$build" -j "$jobs" chordfs-sim | tail -n 1
# A build during the sweep must not replace the simulator.
sim=$dir/chordfs-sim-$kind
install -D "$build/bin/chordfs-sim" "$sim"

sum_up() {
  echo "$(cat "$out"/* | grep -c ": held") held, $(cat "$out"/* | grep -c ": BROKEN") broken, of seeds $first to $last of $scenario"
  cat "$out"/* | awk -F', ' '/: (held|BROKEN)/ { for (i = 3; i <= NF; ++i) { n = $i; sub(/^[0-9]+ /, "", n); sum[n] += $i } }
    END { for (n in sum) printf "%15d %s\n", sum[n], n }' | sort -k 2
}
report_lines() {
  llvm-profdata-22 merge -o "$dir/lines.profile" "$dir/counts"
  for folder in fuse/fs proto/tree daemon/arc daemon/node; do
    llvm-cov-22 report "$sim" -instr-profile "$dir/lines.profile" "$PWD/$folder" |
      awk -v folder=$folder '$1 == "TOTAL" { print folder ": " $10 " of " $8 " lines" }'
  done
  echo "each line: llvm-cov-22 show $sim -instr-profile $dir/lines.profile FILE"
}
reached_every_point() {
  cat "$out"/* | awk '/^reached / { count = $2; sub(/^[^:]*: /, ""); sum[$0] += count }
    END { for (name in sum) if (sum[name] == 0) { print "never reached: " name; failed = 1 }; exit failed }' | sort
}

trap 'sum_up; exit 130' INT TERM
rm -rf "$out"
mkdir -p "$out"
# A process that crashes has printed no verdict for its last seed, so that is added. The CPU limit ends one that spins.
# shellcheck disable=SC2016
seq "$first" $portion "$last" | xargs -P "$jobs" -I{} bash -c '
  count=$(($3 - {} + 1)); [ $count -lt $4 ] || count=$4
  ulimit -t $(($4 * 30))
  "$0" run "$1" --seed {} --seeds $count --coverage >"$2/{}" && exit
  grep -q " held, .* broken" "$2/{}" || echo "$1 seed $(({} + $(grep -c "^$1 seed" "$2/{}"))): BROKEN by a crash or the CPU limit" >>"$2/{}"
  grep -A 1 BROKEN "$2/{}" | cut -c 1-300' "$sim" "$scenario" "$out" "$last" $portion || true
sum_up
[ $kind != lines ] || report_lines
code=0
[ "$scenario" != swarm ] || reached_every_point || code=1
! grep -q BROKEN "$out"/* || code=1
exit $code
