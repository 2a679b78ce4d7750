#!/usr/bin/env bash
# The test command: installs what is needed (as root), builds, and runs every test: the unit tests and fuzz targets under the
# address, undefined-behaviour and thread sanitizers, the others without, and some simulations once more with them. The last
# line says how many passed and failed.
#
#   tests/run.sh [--quick] [CTEST-OPTIONS...]     --quick: no sanitizers. For example:  tests/run.sh --quick -R mount_git
#
# Builds in build/, build-asan/ and build-tsan/ of the checkout; CHORDFS_JOBS limits the jobs (default: one a processor).
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

quick=
if [ "${1-}" = --quick ]; then
  quick=yes
  shift
fi
jobs=${CHORDFS_JOBS:-$(nproc)}
passed=0
failed=0
skipped=0
failures=$(mktemp)  # What failed tests have said: it is repeated at the end of a long log.
trap 'rm -f "$failures"' EXIT

say() { printf '\n==== %3d min %02d s: %s\n' $((SECONDS / 60)) $((SECONDS % 60)) "$*"; }

build() {  # build DIR SANITIZERS TARGET...: the targets that exist; a folder without such tests has none.
  local dir=$1 sanitizers=$2 known target targets=()
  shift 2
  say "building $dir: $*"
  mkdir -p "$dir"
  cmake -S . -B "$dir" -G Ninja -DCHORDFS_SANITIZE="$sanitizers" >"$dir/cmake.log" || { cat "$dir/cmake.log"; return 1; }
  known=$(ninja -C "$dir" -t targets all)
  for target in "$@"; do
    if grep -q "^$target: phony" <<<"$known"; then targets+=("$target"); fi
  done
  # Ninja shows a line a step: only the last ones are of use to a reader.
  if [ ${#targets[@]} -gt 0 ]; then
    ninja -C "$dir" -j "$jobs" "${targets[@]}" >"$dir/build.log" || { tail -n 60 "$dir/build.log"; return 1; }
    tail -n 1 "$dir/build.log"
  fi
}

try() {  # try DIR CTEST-OPTIONS...
  say "testing $1: ${*:2}"
  ctest --test-dir "$1" -j "$jobs" --output-on-failure --no-tests=ignore "${@:2}" | tee "$1/ctest.log" || true
}

count() {  # count DIR: what was tried there last.
  local log=$1/ctest.log summary
  # "97% tests passed, 1 tests failed out of 33". Skipped tests are in the total and have not passed.
  summary=$(grep -E 'tests passed, [0-9]+ tests failed out of [0-9]+' "$log" || true)
  if [ -z "$summary" ]; then
    grep -q 'No tests were found' "$log" || failed=$((failed + 1))  # ctest itself fell.
    return 0
  fi
  grep -E -A 40 '\*\*\*(Failed|Exception|Timeout)' "$log" >>"$failures" || true
  local bad total omitted
  bad=$(sed -E 's/.*, ([0-9]+) tests failed.*/\1/' <<<"$summary")
  total=$(sed -E 's/.*out of ([0-9]+)/\1/' <<<"$summary")
  omitted=$(grep -cE '^ *[0-9]+/[0-9]+ Test.*\*\*\*Skipped' "$log" || true)
  failed=$((failed + bad))
  skipped=$((skipped + omitted))
  passed=$((passed + total - bad - omitted))
}

run() { try "$@"; count "$1"; }

# The last two save time. A test that is run by itself shows whole stacks of where memory was taken and given back.
export ASAN_OPTIONS=detect_stack_use_after_return=1:detect_leaks=1:malloc_context_size=8:allocator_release_to_os_interval_ms=-1
export UBSAN_OPTIONS=print_stacktrace=1
export TSAN_OPTIONS=suppressions=$PWD/tests/tsan.supp
packaging/install-build-deps.sh
if [ -n "$quick" ]; then
  build build "" all
  run build "$@"
else
  # Each unit test is compiled once, for the sanitizers.
  build build "" chordfs-node chordfs-mount chordfs chordfs-sim tests_sim
  # Tests on mounts mostly wait: the compiler and the simulator, which need no real time, work beside them and give way.
  sanitized() {
    renice -n 19 "$BASHPID" >/dev/null
    build build-asan address,undefined,fuzzer-no-link tests_unit tests_sim tests_fuzz
    build build-tsan thread tests_tsan
    # The seeds are all run without sanitizers; here a tenth of the speed buys another look at a few of them.
    CHORDFS_SIM_SEEDS=${CHORDFS_SIM_SEEDS:-1} try build-asan -L sim "$@"
  }
  sanitized "$@" >build/sanitizers.log 2>&1 &
  sanitized=$!
  run build -j $((jobs + 1)) -LE unit "$@"
  wait "$sanitized" || { cat build/sanitizers.log; exit 1; }
  cat build/sanitizers.log
  rm build/sanitizers.log
  count build-asan
  CHORDFS_SIM_SEEDS=${CHORDFS_SIM_SEEDS:-1} run build-asan -L unit "$@"
  run build-asan -L fuzz "$@"
  run build-tsan -L tsan "$@"
fi

say "done"
cat "$failures"
[ $skipped -eq 0 ] || echo "$skipped skipped: their output above says why"
echo "$passed passed, $failed failed"
[ $failed -eq 0 ] && [ $passed -gt 0 ]
