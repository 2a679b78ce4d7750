#!/usr/bin/env bash
# Runs tests/run.sh in a tree whose shares only write their names down, and whose results this test chooses.
set -euo pipefail
source_tree=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
while read -r name; do unset "$name"; done < <(compgen -e | grep -E '^(CHORDFS_|GTEST_|CI$)')
cd "$work"
mkdir -p daemon fuse proto packaging/manual tools/sim tests/runner
cp "$source_tree/tests/run.sh" tests/
cp "$source_tree"/tests/runner/{phases.sh,ledger.sh,report.py,allowed_skips.txt} tests/runner/
touch CMakeLists.txt daemon/node.cc
printf '#!/bin/sh\n' >packaging/install-build-deps.sh
chmod +x packaging/install-build-deps.sh
cat >tests/runner/tiers.sh <<'TIERS'
shares=(one two)
make_releases() { :; }
build() { :; }
pretend() {
  echo "$1" >>ran
  first_seed "$1" >>"$1.seeds"
  local status=run
  [ ! -e "$1.does" ] || . "./$1.does"
  phase "$1" true
  echo "<testsuite><testcase name='$1' status='$status'/></testsuite>" >"$results/$1.xml"
}
quick_tier() { pretend quick; }
share_one() { pretend one; }
share_two() { pretend two; }
TIERS

fail() { echo "FAILED: $*"; cat output; exit 1; }
# expect CODE SHARES OPTION... checks the exit code of tests/run.sh, and which shares it has run.
expect() {
  local code=0
  : >ran
  tests/run.sh "${@:3}" >output 2>&1 || code=$?
  [ "$code" = "$1" ] || fail "${*:3} ended with $code, not $1"
  [ "$(xargs <ran)" = "$2" ] || fail "${*:3} ran '$(xargs <ran)', not '$2'"
}
expect_lacking() {
  expect 1 "" --status
  grep -q "shares: $1\$" output || fail "'$1' should be lacking"
}

echo "a failed share is repeated with its seed, and the others are not"
expect_lacking "quick one two"
echo status=fail >one.does
expect 1 "quick one two" --full
expect_lacking one
rm one.does
expect 0 one --full
[ "$(uniq one.seeds | wc -l)" = 1 ] || fail "the second try had another seed"
expect 0 "" --status
expect 0 "" --full

echo "tests and documents do not count as the product's code"
touch tests/new.sh packaging/manual/page.png daemon/README.md tools/sim/world.cc
expect 0 "" --status
echo '// changed' >daemon/node.cc
expect_lacking "quick one two"

echo "shares count when they are run alone, and a later failure takes that back"
expect 0 two --share two
expect 0 quick
expect_lacking one
echo status=fail >two.does
expect 1 two --share two
expect_lacking "one two"

echo "a fresh clone goes on from the record, with the seed of what has failed, unless its code differs"
expect 0 "" --record
rm -r build-test
expect_lacking "one two"
expect 1 two --share two
[ "$(tail -n 2 two.seeds | uniq | wc -l)" = 1 ] || fail "the record has lost the seed"
echo status=fail >quick.does
expect 1 quick
rm -r quick.does build-test
expect_lacking "quick one two"
expect 0 quick
echo '// other' >daemon/node.cc
expect_lacking "quick one two"
echo '// changed' >daemon/node.cc

echo "a skip, a smaller size, or a change during the run does not count"
echo status=disabled >two.does
expect 1 "one two" --full
expect_lacking two
rm two.does
CHORDFS_SIM_SEEDS=1 expect 0 two --share two
expect_lacking two
echo 'echo "// edited" >daemon/node.cc' >two.does
expect 1 two --full
echo '// changed' >daemon/node.cc
expect_lacking two
