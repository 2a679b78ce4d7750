#!/usr/bin/env bash
# tools/bench measures an existing tree and a shared directory with a round trip between the mounts and the nodes, and
# mail with delays between the nodes and in their syncs.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

[ "$(id -u)" -eq 0 ] || skip "only root can make the networks that the benchmark measures in"
unshare --net --pid --fork true 2>/dev/null || skip "this machine gives no network namespace"
[ -e /dev/net/tun ] || skip "there is no /dev/net/tun"

mkdir scratch
CHORDFS_BIN=$bin CHORDFS_TEST=$work "$root/tools/bench/run.sh" --only chordfs --rows old-rm,shared-create --round-trip 20 \
  --rounds 1 --scale 0.01 --dir "$work/scratch" --json figures >table 2>log/bench || { cat log/bench >&2; fail "the benchmark"; }
is "the rows" "$(field "[row['row'] for row in j['rows']]" <figures)" "['old-rm', 'shared-create']"
# Each new name in a shared directory waits for the ring, so a slow machine can only lower this figure.
is "each of two mounts makes at most one name a round trip" \
  "$(field "0 < j['rows'][1]['targets']['chordfs']['median'] <= 2 / 0.020" <figures)" True
is "the processes that are left" "$(marked "$work")" ""
step "measured: $(grep -m 1 'two mounts' table)"

for delay in --node-round-trip --sync-delay; do
  CHORDFS_BIN=$bin CHORDFS_TEST=$work "$root/tools/bench/run.sh" --only chordfs --rows shared-mail "$delay" 10 \
    --rounds 1 --scale 0.1 --dir "$work/scratch" --json figures >table 2>log/bench || { cat log/bench >&2; fail "$delay"; }
  is "with $delay each mail waits for a commit" "$(field "0 < j['rows'][0]['targets']['chordfs']['median'] <= 2 / 0.010" <figures)" True
done
finish
