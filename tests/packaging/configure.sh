#!/usr/bin/env bash
# CMake configures the release build without any test library, and refuses an unfit compiler or RocksDB in one line.
# shellcheck source=tests/packaging/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

configure() { cmake --fresh -S "$root" -B "$work/build" -G Ninja "$@"; }

refuses() {  # refuses PATTERN CMAKE-OPTION...
  if configure "${@:2}" >/dev/null 2>"$work/error"; then fail "CMake accepts ${*:2}, but should say: $1"; fi
  # CMake indents the text of an error, and adds lines of its own that say where it was raised.
  grep '^   ' "$work/error" >"$work/message" || true
  if [ "$(wc -l <"$work/message")" -ne 1 ] || ! grep -qE "$1" "$work/message"; then fail "CMake says: $(cat "$work/error")"; fi
  step "$(cat "$work/message")"
}

quietly configure
if grep -iE 'gtest|rapidcheck|python' "$work/build/CMakeCache.txt"; then fail "the release build looks for what only tests need"; fi
if grep -m 1 -oE 'CHORDFS_PLANTED_DEFECTS|-Werror| -O[^2] ' "$work/build/compile_commands.json"; then
  fail "the release build has an option of the test build"
fi
step "the release build needs no test library"

# Debian 12 has GCC 12, and Debian 13 has GCC 14.
refuses 'GNU 1[24][0-9.]+ cannot build ChordFS: install GCC 16' -DCMAKE_CXX_COMPILER=/usr/bin/g++

mkdir "$work/pkgconfig"
sed 's/^Version:.*/Version: 99.1.0/' "$(pkg-config --variable=pcfiledir rocksdb)/rocksdb.pc" >"$work/pkgconfig/rocksdb.pc"
export PKG_CONFIG_PATH=$work/pkgconfig
refuses 'RocksDB 99.1.0 is untested'
quietly configure -DCHORDFS_UNTESTED_ROCKSDB=ON
