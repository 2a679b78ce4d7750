#!/usr/bin/env bash
# Builds released versions from git's history and has each write a store, for the upgrade and lived-in tests.
# It makes only what is missing.
#
#   tests/released/make.sh [RELEASE...]     d29bb0b (version 0.1), 0e667dd (0.2), 52decf3 (0.3), 1938fd8 (0.4); by default all
#
# The folder is $CHORDFS_RELEASED, else ../shared/released if that exists, else build-test/released. It holds:
#
#   RELEASE/chordfs, chordfs-mount, chordfs-node     the programs
#   RELEASE/store.tar.xz                             the data of three nodes, their keys, and manifest.jsonl
#   tree-manifest.py                                 the program that listed the ring's files in manifest.jsonl
#
# CHORDFS_JOBS limits the jobs (default: one for each processor).
set -euo pipefail
# shellcheck source=tests/released/folder.sh
. "$(dirname "${BASH_SOURCE[0]}")/folder.sh"
cd "$checkout"

programs=(chordfs chordfs-mount chordfs-node)
say() { echo "released: $*"; }
die() { say "$*" >&2; exit 1; }
git() { command git -c safe.directory="$checkout" "$@"; }

has_programs() {
  local program
  for program in "${programs[@]}"; do [ -x "$released_folder/$1/$program" ] || return 1; done
}

build_programs() {
  local source=$scratch/$1 program
  git cat-file -e "$1^{commit}" 2>/dev/null || die "commit $1 is not in this checkout: clone with git, or run git fetch --unshallow"
  say "building $1"
  mkdir -p "$source" "$released_folder/$1"
  git archive "$1" | tar -x -C "$source"
  # The build type None does not optimize, which compiles fastest. -w keeps a newer compiler's warnings from failing old
  # code. A compiler cache would never hit in a temporary directory.
  {
    cmake -S "$source" -B "$source/build" -G Ninja -DCMAKE_BUILD_TYPE=None -DCMAKE_CXX_FLAGS=-w -DCMAKE_EXE_LINKER_FLAGS=-s \
      -DCCACHE=OFF && ninja -C "$source/build" -j "${CHORDFS_JOBS:-$(nproc)}" "${programs[@]}"
  } >"$scratch/log" 2>&1 || { tail -n 50 "$scratch/log" >&2; die "$1 does not build"; }
  for program in "${programs[@]}"; do
    cp "$source/build/bin/$program" "$released_folder/$1/$program.new"
    mv "$released_folder/$1/$program"{.new,}
  done
  rm -rf "$source"
}

write_store() {
  say "writing the store of $1"
  # The folder keeps its own copy, because stored manifests can only be compared with the output of the same program.
  if [ ! -e "$released_folder/tree-manifest.py" ]; then
    cp tests/released/tree_manifest.py "$released_folder/tree-manifest.py.new"
    mv "$released_folder"/tree-manifest.py{.new,}
  fi
  local code=0
  tests/released/write_store.sh "$1" || code=$?
  # Code 77 is also what a mount test returns after it has left out the files that only root can make.
  [ $code -eq 0 ] || [ $code -eq 77 ] || rm -f "$released_folder/$1/store.tar.xz"
  [ -e "$released_folder/$1/store.tar.xz" ] || die "$1 has written no store"
}

missing=()
[ $# -gt 0 ] || set -- "${releases[@]}"
for release; do
  if [[ " ${releases[*]} " != *" $release "* ]]; then
    echo "usage: tests/released/make.sh [RELEASE...], where RELEASE is one of ${releases[*]}" >&2
    exit 2
  fi
  has_programs "$release" && [ -e "$released_folder/$release/store.tar.xz" ] || missing+=("$release")
done
if [ ${#missing[@]} -gt 0 ]; then
  [ "$released_folder" != "$shared_released_folder" ] ||
    die "$released_folder lacks ${missing[*]}: set CHORDFS_RELEASED to a folder that this script may fill"
  packaging/install-build-deps.sh released
  scratch=$(mktemp -d "${CHORDFS_TEST_DIR:-/var/tmp}/chordfs-released.XXXXXX")
  trap 'rm -rf "$scratch"' EXIT
  for release in "${missing[@]}"; do
    has_programs "$release" || build_programs "$release"
    [ -e "$released_folder/$release/store.tar.xz" ] || write_store "$release"
  done
fi
say "$* in $released_folder"
