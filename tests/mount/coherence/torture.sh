#!/usr/bin/env bash
# Runs tests/soak/torture.py: six hosts race on a few names and files while their mounts are cut off, frozen and delayed.
# CHORDFS_TEST_SECONDS, CHORDFS_TEST_SEED and CHORDFS_TEST_WORKLOADS (NAME,...) choose the run. Arguments are passed on.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

if ! isolated || ! ip link add probe type bridge || ! ip link delete probe; then
  skip "further hosts need network namespaces and a bridge"
fi
torture() {  # torture SECONDS ARGUMENT...
  CHORDFS_TEST=$work python3 "$here/../soak/torture.py" --bin "$bin" --directory "$work/torture" --verbose \
    --seconds "${CHORDFS_TEST_SECONDS:-$1}" ${CHORDFS_TEST_SEED:+--seed "$CHORDFS_TEST_SEED"} \
    ${CHORDFS_TEST_KEEP:+--keep} "${@:2}" &
  pid=$!
  # It removes its namespaces when it is told to end; clean_up would only kill it.
  trap 'kill -s TERM $pid; wait $pid; exit 130' INT TERM HUP
  wait "$pid"
}

workloads=${CHORDFS_TEST_WORKLOADS:-$(PYTHONPATH=$here/../soak python3 -c 'import workloads; print(",".join(workloads.WORKLOADS))')}
if [ -z "${CHORDFS_TEST_BRIEF-}" ]; then
  torture "$(sized 33 480)" --workloads "$workloads" "$@" || fail "the torture test ended with code $?"
else
  # More at a time would overload the old kernel, and cause outages of which the checker does not know.
  failed=()
  workload_lines=${workloads//,/$'\n'}
  # Before Linux 6.6 the readers of these two are exact only with the mount option direct_io (packaging/manual/programs.md).
  direct=$(grep -xE 'appends|rewrites' <<<"$workload_lines" | paste -sd ,) || true
  for some in $direct $(grep -vxE 'appends|rewrites' <<<"$workload_lines" | xargs -n 2 | tr ' ' ,); do
    caching=defaults
    [ "$some" != "$direct" ] || caching=direct_io
    torture 33 --nodes 1 --hosts 3 --workloads "$some" --mount-options "$caching" "$@" || failed+=("$some")
  done
  [ ${#failed[@]} -eq 0 ] || fail "the torture test has failed with ${failed[*]}"
fi
finish
