# build-packages.sh and build-image.sh source this file. It knows where and how a release is built for each architecture.
# shellcheck shell=bash disable=SC2034

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)

fail() { echo "$(basename "$0" .sh): $*" >&2; exit 1; }

# choose_architecture NAME sets $architecture, the build directory $build, and $sysroot, which is empty in a native build.
choose_architecture() {
  case $1 in
    "$native") build=$root/build sysroot= ;;
    arm64) build=$root/build-arm64 sysroot=$root/build-arm64-sysroot ;;
    *) fail "cannot build for '$1': --arch takes this machine's architecture, $native, or arm64" ;;
  esac
  architecture=$1
}
native=$(dpkg --print-architecture 2>/dev/null) || fail "the libraries and their licences are taken from Debian: run this there"
choose_architecture "$native"

build_release() {  # build_release TARGET
  local cross=()
  if [ -n "$sysroot" ]; then
    "$root/packaging/arm64/sysroot.sh"
    cross=(--toolchain "$root/packaging/arm64/toolchain.cmake" --no-warn-unused-cli)
  fi
  # The directory may have been configured otherwise before, and a release must not inherit that.
  cmake -S "$root" -B "$build" -G Ninja "${cross[@]}" -DCHORDFS_TESTS=OFF -DCHORDFS_SANITIZE= -DCHORDFS_SYSTEM_LIBRARIES=OFF \
    -DCHORDFS_UNTESTED_ROCKSDB=OFF -DCMAKE_BUILD_TYPE=Release --log-level=WARNING
  cmake --build "$build" --target "$1" --parallel "${CMAKE_BUILD_PARALLEL_LEVEL:-$(nproc)}"
}
