#!/usr/bin/env bash
# The test command installs what it needs (as root), builds, runs tests, and ends with the line "N passed, N failed".
#
#   tests/run.sh                    the quick tier: unit tests, most mount tests at a short size, a few seeds, the lints
#   tests/run.sh --share NAME       one share of the deep tier
#   tests/run.sh --full             the quick tier and all shares
#   tests/run.sh CTEST-OPTION...    the tests that these options select, for example: -R mount_git
#
# CHORDFS_JOBS limits the jobs (default: one for each processor). tests/README.md describes the tiers.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=tests/runner/phases.sh
. tests/runner/phases.sh
# shellcheck source=tests/runner/tiers.sh
. tests/runner/tiers.sh

refuse() { echo "tests/run.sh: $* (see tests/run.sh --help)" >&2; exit 2; }

quick=yes
full=
chosen=()
ctest_options=()
while [ $# -gt 0 ]; do
  case $1 in
    -h | --help) sed -n '2,/^set /s/^# \?//p' tests/run.sh; echo "Shares: ${shares[*]}"; exit 0 ;;
    --quick) ;;  # The quick tier is the default.
    --full) quick=yes full=yes chosen=("${shares[@]}") ;;
    --share | --share=*)
      if [ "$1" = --share ]; then share=${2-}; shift; else share=${1#*=}; fi
      declare -F "share_$share" >/dev/null || refuse "there is no share '$share': choose one of ${shares[*]}"
      [ ${#chosen[@]} -gt 0 ] || quick=
      [[ " ${chosen[*]} " == *" $share "* ]] || chosen+=("$share")
      ;;
    *) ctest_options+=("$1") ;;
  esac
  shift
done
[ ${#chosen[@]} -eq 0 ] || [ ${#ctest_options[@]} -eq 0 ] || refuse "${ctest_options[0]} does not go with --share or --full"

jobs=${CHORDFS_JOBS:-$(nproc)}
results=$(mktemp -d)
trap 'rm -rf "$results"' EXIT

run_tests() {
  phase install packaging/install-build-deps.sh test || return
  # The quick tier alone does not wait for these builds, and skips the tests that need them.
  [ -z "$full" ] || make_releases full
  if [ -n "$quick" ] && [ ${#ctest_options[@]} -eq 0 ]; then
    quick_tier || return
  else
    build build build-test "" all || return
  fi
  [ ${#ctest_options[@]} -eq 0 ] || check selected build-test "${ctest_options[@]}"
  for share in "${chosen[@]}"; do
    say "share $share of the deep tier"
    "share_$share"
  done
}
code=0
run_tests || code=$?

say "report"
python3 -B tests/runner/report.py "$results"
exit "$code"
