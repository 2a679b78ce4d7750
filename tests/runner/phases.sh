# tests/run.sh sources this file. A phase is one build or one run of ctest. Each leaves its times, its exit code and its
# results in the directory $results, from which report.py makes the summary.
# shellcheck shell=bash disable=SC2154

say() { printf '\n==== %3d min %02d s: %s\n' $((SECONDS / 60)) $((SECONDS % 60)) "$*"; }

# phase NAME COMMAND... runs the command, records it, and returns its exit code.
phase() {
  local name=$1 code=0 TIMEFORMAT='%R %U %S' LC_NUMERIC=C
  shift
  say "$name"
  # The subshell keeps the CPU time of phases that run beside this one out of the figure.
  (time "$@" 2>&3) 3>&2 2>"$results/$name.time" || code=$?
  awk -v name="$name" -v code="$code" 'END { printf "%s\t%s\t%s\t%s\n", name, $1, $2 + $3, code }' \
    "$results/$name.time" >>"$results/phases.tsv"
  return "$code"
}

# This filter passes on the compiler's messages, and one line of Ninja's progress in ten.
thin_out() {
  local line steps=0
  while IFS= read -r line; do
    if [[ $line != \[*/*\]\ * ]] || ((++steps % 10 == 0)); then printf '%s\n' "$line"; fi
  done
}

compile() {
  local name=$1 dir=$2 sanitizers=$3
  shift 3
  mkdir -p "$dir"
  cmake -S . -B "$dir" -G Ninja -DCHORDFS_TESTS=ON -DCHORDFS_SANITIZE="$sanitizers" >"$dir/cmake.log" || return
  compile_more "$name" "$dir" "$@"
}

compile_more() {
  local name=$1 dir=$2 code=0
  shift 2
  touch "$dir/.ninja_log"
  cp "$dir/.ninja_log" "$results/$name.before"
  ninja -C "$dir" -j "$jobs" -k 0 "$@" | thin_out || code=$?
  grep -vxFf "$results/$name.before" "$dir/.ninja_log" >"$results/$name.ninja_log" || true
  return "$code"
}

# build NAME DIRECTORY SANITIZERS TARGET... configures the directory and builds the targets.
build() { phase "$1" compile "$@"; }
# build_more NAME DIRECTORY TARGET... does not configure, so tests may run in the directory meanwhile.
build_more() { phase "$1" compile_more "$@"; }

# check NAME DIRECTORY CTEST-OPTION... runs tests. A failure does not end the run: the report counts it.
check() {
  # The report reads the skipped GoogleTest cases from the output, so ctest must not truncate it.
  local bytes=20000000
  phase "$1" ctest --test-dir "$2" -j "$jobs" --output-on-failure --no-tests=error --output-junit "$results/$1.xml" \
    --test-output-size-passed $bytes --test-output-size-failed $bytes "${@:3}" || true
}
