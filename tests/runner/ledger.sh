# tests/run.sh sources this file. The ledger remembers which shares have passed on the product's present code, so that
# --full can be resumed. It is a directory for each state of that code, with a file for each share.
# shellcheck shell=bash disable=SC2154

# Tests, the simulator and documents are left out: a corrected test or page does not undo what has passed.
product_fingerprint() {
  find CMakeLists.txt daemon fuse proto packaging tools \
    \( -path packaging/manual -o -path tools/sim -o -path tools/lint -o -path tools/bench -o -name __pycache__ \) -prune \
    -o -type f ! -name '*.md' -print0 | LC_ALL=C sort -z | xargs -0 sha256sum | sha256sum | cut -c 1-16
}

open_ledger() {
  fingerprint=$(product_fingerprint)
  ledger=build-test/ledger/$fingerprint
  load_record
}

# The record is a copy of the ledger that can be committed, so that another machine goes on from there. Each line has the
# fingerprint, the name of a file of the ledger, and its contents.
record=tests/runner/ledger.txt

load_record() {
  local code name contents
  [ ! -e $record ] || while read -r code name contents; do
    if [ "$code" != "$fingerprint" ] || [ -e "$ledger/${name##*/}" ] || has_passed "${name%.*}"; then continue; fi
    mkdir -p "$ledger"
    echo "$contents" >"$ledger/${name##*/}"
  done <$record
}

save_record() {
  local file
  for file in "$ledger"/*; do
    [ ! -e "$file" ] || echo "$fingerprint ${file##*/} $(<"$file")"
  done | sed 's/ $//' >$record
}

has_passed() { [ -e "$ledger/$1.passed" ]; }

# lacking SHARE... prints those that have not passed.
lacking() {
  local share
  for share in "$@"; do has_passed "$share" || echo "$share"; done
}

# print_lacking SHARE... returns 1 unless all have passed.
print_lacking() {
  local names
  mapfile -t names < <(lacking "$@")
  if [ ${#names[@]} -eq 0 ]; then
    echo "The product's code $fingerprint has passed all $# shares."
  else
    echo "The product's code $fingerprint lacks ${#names[@]} of $# shares: ${names[*]}"
    return 1
  fi
}

# first_seed SHARE draws a seed, and keeps it until the share has passed. Otherwise another try would hide a failure.
first_seed() {
  [ -s "$ledger/$1.seed" ] || echo $((1000 * SRANDOM + 1)) >"$ledger/$1.seed"
  cat "$ledger/$1.seed"
}

# These variables choose other sizes, seeds or programs than the share's own.
is_customized() { compgen -e | grep -qE '^(CHORDFS_(SIM_|TEST_|FUZZ_|BIN$|MUTANTS$)|GTEST_)'; }

# run_share SHARE COMMAND... records the share if nothing has failed or was skipped, and the code has not changed meanwhile.
run_share() {
  local share=$1 all=$results code=0
  local results
  results=$(mktemp -d)
  mkdir -p "$ledger"
  is_customized || rm -f "$ledger/$share.passed"
  "${@:2}" || code=$?
  if [ $code -eq 0 ] && ! is_customized && CI=true python3 -B tests/runner/report.py "$results" >/dev/null &&
    [ "$(product_fingerprint)" = "$fingerprint" ]; then
    touch "$ledger/$share.passed"
    rm -f "$ledger/$share.seed"
  elif ! is_customized && grep -qsxF "$fingerprint $share.passed" $record; then
    rm -f "$ledger/$share.passed"
    save_record
  fi
  [ ! -e "$results/phases.tsv" ] || cat "$results/phases.tsv" >>"$all/phases.tsv"
  find "$results" -type f ! -name phases.tsv -exec mv -t "$all" {} +
  rm -rf "$results"
  return "$code"
}
