#!/usr/bin/env bash
# The test command installs what it needs (as root), builds, runs tests, and ends with the line "N passed, N failed".
#
#   tests/run.sh                    the quick tier: unit tests, most mount tests at a short size, a few seeds, the lints
#   tests/run.sh --share NAME       one share of the deep tier
#   tests/run.sh --full             the quick tier and all shares, except those that this code has passed already
#   tests/run.sh --status           lists the shares that this code has not passed yet
#   tests/run.sh --record           saves what has passed in tests/runner/ledger.txt, from which a fresh clone goes on
#   tests/run.sh CTEST-OPTION...    the tests that these options select, for example: -R mount_git
#
# CHORDFS_JOBS limits the jobs (default: one for each processor). tests/README.md describes the tiers.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=tests/runner/phases.sh
. tests/runner/phases.sh
# shellcheck source=tests/runner/tiers.sh
. tests/runner/tiers.sh
# shellcheck source=tests/runner/ledger.sh
. tests/runner/ledger.sh
open_ledger

refuse() { echo "tests/run.sh: $* (see tests/run.sh --help)" >&2; exit 2; }

quick=yes
full=
chosen=()
ctest_options=()
while [ $# -gt 0 ]; do
  case $1 in
    -h | --help) sed -n '2,/^set /s/^# \?//p' tests/run.sh; echo "Shares: ${shares[*]}"; exit 0 ;;
    --quick) ;;  # The quick tier is the default.
    --full) full=yes ;;
    --status) print_lacking quick "${shares[@]}"; exit ;;
    --record) save_record; print_lacking quick "${shares[@]}" || true; exit 0 ;;
    --share | --share=*)
      if [ "$1" = --share ]; then share=${2-}; shift; else share=${1#*=}; fi
      [[ " ${shares[*]} " == *" $share "* ]] || refuse "there is no share '$share': choose one of ${shares[*]}"
      [ ${#chosen[@]} -gt 0 ] || quick=
      [[ " ${chosen[*]} " == *" $share "* ]] || chosen+=("$share")
      ;;
    *) ctest_options+=("$1") ;;
  esac
  shift
done
[ -z "$full${chosen[*]}" ] || [ ${#ctest_options[@]} -eq 0 ] || refuse "${ctest_options[0]} does not go with --share or --full"
if [ -n "$full" ]; then
  ! print_lacking quick "${shares[@]}" || exit 0
  quick=$(lacking quick)
  mapfile -t chosen < <(lacking "${shares[@]}")
fi

jobs=${CHORDFS_JOBS:-$(nproc)}
results=$(mktemp -d)
trap 'rm -rf "$results"' EXIT

run_tests() {
  phase install packaging/install-build-deps.sh test || return
  # The quick tier alone does not wait for these builds, and skips the tests that need them.
  [ -z "$full" ] || make_releases full
  if [ -n "$quick" ] && [ ${#ctest_options[@]} -eq 0 ]; then
    run_share quick quick_tier || return
  elif [ ${#ctest_options[@]} -gt 0 ]; then
    build build build-test "" all || return
    check selected build-test "${ctest_options[@]}"
  fi
  for share in "${chosen[@]}"; do
    say "share $share of the deep tier"
    run_share "$share" "share_$share"
  done
}
code=0
run_tests || code=$?

say "report"
if [ -n "$full" ]; then
  open_ledger
  print_lacking quick "${shares[@]}" || code=1
fi
python3 -B tests/runner/report.py "$results"
exit "$code"
