#!/usr/bin/env bash
# packaging/try.sh shows its progress and a settled ring, and leaves nothing behind but the release build in build/.
# shellcheck source=tests/packaging/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

[ -w /dev/fuse ] || skip "/dev/fuse is missing or not writable here"
unshare --net true 2>/dev/null || skip "a network namespace is not permitted here"

for package in $("$root/packaging/install-build-deps.sh" --list build); do
  case $package in
    chromium | postgresql | python3 | libgtest-dev | lintian) fail "building is said to need $package" ;;
  esac
done
# The script has nothing left to install afterwards, and can do without a network.
quietly "$root/packaging/install-build-deps.sh" build

# A network namespace keeps the script's fixed ports away from those of the machine.
# shellcheck disable=SC2016
unshare --net sh -ec 'ip link set lo up; exec "$0"' "$root/packaging/try.sh" 2>&1 | tee "$work/output" || fail "try.sh failed"

grep -qE '^\[[0-9]+/[0-9]+, |^ninja: no work to do' "$work/output" || fail "the build shows no progress"
grep -q '^ring .*: 5 nodes, 256 of 256 arcs served' "$work/output" || fail "the ring is not complete"
# Each of the five shares is rounded to a tenth of a percent.
grep -E '^[a-e] .* up ' "$work/output" |
  awk '{ sum += $6 } END { print "CIRCLE adds up to " sum " %"; exit NR != 5 || sum < 99.74 || sum > 100.26 }' ||
  fail "the CIRCLE column does not add up to 100 %"
grep -q '^The same bytes came back' "$work/output" || fail "the file did not come back"

directory=$(grep -m 1 -oE '/var/tmp/chordfs-try\.[[:alnum:]]+' "$work/output")
[ ! -e "$directory" ] || fail "$directory is left"
if grep -F "$directory" /proc/self/mountinfo; then fail "the mount is left"; fi
if pgrep -af "$directory"; then fail "processes are left"; fi
step "try.sh has shown a settled ring and cleared away"
