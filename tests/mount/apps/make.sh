#!/usr/bin/env bash
# A C++ project, GoogleTest with its samples as Debian ships the sources, is configured and built by make -j4 on the ring,
# where the samples' tests pass; a changed source rebuilds what stands on it and no more. The short size builds a few small
# C files instead, because compiling GoogleTest takes a minute.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

small_project() {
  local number
  mkdir -p "$1/samples"
  echo 'int answer(void);' >"$1/answer.h"
  printf '#include "answer.h"\nint answer(void) { return 42; }\n' >"$1/answer.c"
  printf 'cmake_minimum_required(VERSION 4.4)\nproject(small C)\nadd_library(answer answer.c)\nadd_subdirectory(samples)\n' \
    >"$1/CMakeLists.txt"
  for number in 1 2 3 4 5; do
    printf '#include "../answer.h"\nint main(void) { return answer() != 42; }\n' >"$1/samples/$number.c"
    echo "add_executable(sample${number}_unittest $number.c)"
    echo "target_link_libraries(sample${number}_unittest answer)"
  done >"$1/samples/CMakeLists.txt"
}

if full_size; then
  sources=/usr/src/googletest samples_in=googletest library=gtest_main library_source=googletest/src/gtest_main.cc
  [ -d $sources ] || fail "there is no $sources: packaging/install-build-deps.sh"
else
  sources=$work/sources samples_in=samples library=answer library_source=answer.c
  small_project "$sources"
fi
start_ring a b c
mount_ring m a
top=$(at m)/project
quietly() { "$@" >"$work/log/output" 2>&1 || { tail -n 50 "$work/log/output" >&2; fail "$*"; }; }

cp -r "$sources" "$top"
quietly cmake -S "$top" -B "$top/build" -G "Unix Makefiles" -DBUILD_GMOCK=OFF -Dgtest_build_samples=ON
step "configured: $(find "$top" | wc -l) objects"
quietly make -C "$top/build" -j4
step "built: $(find "$top/build" -type f | wc -l) files, $(du -sm "$top/build" | cut -f 1) MiB"
samples=("$top/build/$samples_in"/sample*_unittest)
for sample in "${samples[@]}"; do quietly "$sample"; done
step "${#samples[@]} programs of its tests passed"

# make(1) believes the times of files.
quietly make -C "$top/build" -j4
! grep -q Building "$work/log/output" || fail "make has something to do at once after make: $(grep Building "$work/log/output")"
remount_ring m c
quietly make -C "$top/build" -j4
! grep -q Building "$work/log/output" || fail "make has something to do after a fresh mount: $(grep Building "$work/log/output")"
touch "$top/$library_source"
quietly make -C "$top/build" "$library"
[ "$(grep -c Building "$work/log/output")" -eq 1 ] || fail "one file changed, and make builds $(grep Building "$work/log/output")"
quietly make -C "$top/build" clean
[ -z "$(find "$top/build" -name '*.[ao]')" ] || fail "make clean leaves $(find "$top/build" -name '*.[ao]')"
step "nothing to do, one changed file, clean: as it should"
finish
