#!/usr/bin/env bash
# The source builds on Debian 13 with that system's libraries and this machine's GCC and CMake. The tests that depend on the
# internals of RocksDB and libfuse pass with its newer versions of them.
# Further arguments go to CMake, as -DCHORDFS_UNTESTED_ROCKSDB=ON does.
# shellcheck source=tests/packaging/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

need_roots
[ -e /dev/loop-control ] || skip "there are no loop devices here"
make_root trixie
quietly inside trixie /src/packaging/install-build-deps.sh build
# Chromium, PostgreSQL and the like would take minutes to install, so apt only resolves the whole list.
# shellcheck disable=SC2016
quietly inside trixie sh -ec 'apt-get install --simulate --no-install-recommends $(/src/packaging/install-build-deps.sh --list test)'
apt_install trixie libgtest-dev libgmock-dev librapidcheck-dev python3 git procps iproute2 attr e2fsprogs xfsprogs btrfs-progs
step "Debian 13 has all packages"

# Both tools can be moved with their prefix. GCC's is four levels above its folder lib/gcc/TARGET/VERSION.
gcc=$(realpath "$(dirname "$(g++ -print-libgcc-file-name)")/../../../..")
cmake=$(realpath "$(dirname "$(realpath "$(command -v cmake)")")/..")
[[ $gcc != /usr && $cmake != /usr ]] || skip "GCC and CMake cannot be copied from /usr"
for tool in gcc cmake; do [ -e "$roots/trixie/opt/$tool" ] || cp -a "${!tool}" "$roots/trixie/opt/$tool"; done
dirname "$(realpath "$(g++ -print-file-name=libstdc++.so.6)")" | sed "s|^$gcc|/opt/gcc|" >"$roots/trixie/etc/ld.so.conf.d/0-gcc.conf"
quietly inside trixie ldconfig
apt_install trixie lld

quietly inside trixie /opt/cmake/bin/cmake -S /src -B /build -G Ninja -DCHORDFS_TESTS=ON \
  -DCMAKE_CXX_COMPILER="/opt/gcc/bin/$(g++ -dumpmachine)-g++" -DCMAKE_CXX_FLAGS=--sysroot=/ "$@"
quietly inside trixie ninja -C /build -k 0 -j "$(nproc)" chordfs-node chordfs-mount chordfs store_test
step "the source builds"

quietly inside trixie /build/tests/store_test
step "store_test passes with RocksDB $(inside trixie pkg-config --modversion rocksdb)"
for script in power_loss keeper; do
  code=0
  inside trixie env CHORDFS_BIN=/build/bin CHORDFS_TEST_THIS_KERNEL_ONLY=1 "/src/tests/mount/crashes/$script.sh" || code=$?
  # The script has printed the reason for a skip.
  [ $code -ne 77 ] || exit 77
  [ $code -eq 0 ] || fail "$script.sh"
done
step "power_loss.sh and keeper.sh pass"
