#!/usr/bin/env bash
# Runs tests/soak/torture.py: six hosts race on a few names and files while their mounts are cut off, frozen and delayed.
# CHORDFS_TEST_SECONDS and CHORDFS_TEST_SEED choose the length and the seed. Arguments are passed on.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

if ! isolated || ! ip link add probe type bridge || ! ip link delete probe; then
  skip "further hosts need network namespaces and a bridge"
fi
CHORDFS_TEST=$work python3 "$here/../soak/torture.py" --bin "$bin" --directory "$work/torture" --verbose \
  --seconds "${CHORDFS_TEST_SECONDS:-$(sized 33 480)}" ${CHORDFS_TEST_SEED:+--seed "$CHORDFS_TEST_SEED"} \
  ${CHORDFS_TEST_KEEP:+--keep} "$@" &
torture=$!
# It removes its namespaces when it is told to end; clean_up would only kill it.
trap 'kill -s TERM $torture; wait $torture; exit 130' INT TERM HUP
wait "$torture" || fail "the torture test ended with code $?"
finish
