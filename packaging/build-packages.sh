#!/usr/bin/env bash
# Builds the release in build/ and makes a .deb, an .rpm and a relocatable .tar.xz of it. Packages that are made on Debian 12
# install on the most systems, because they need the glibc of the system that made them.
#
#   packaging/build-packages.sh [DIRECTORY]     The packages go into DIRECTORY; the default is build/packages.
set -euo pipefail
if [ $# -gt 1 ] || [[ ${1-} = -* ]]; then
  echo "usage: $0 [DIRECTORY]" >&2
  exit 2
fi
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
out=$(realpath -m "${1:-$root/build/packages}")
cd "$root"
# The modes of the staged files become those of the installed files.
umask 022

packaging/install-build-deps.sh package
# build/ may have been configured otherwise before, and a release must not inherit that.
cmake -S . -B build -G Ninja -DCHORDFS_TESTS=OFF -DCHORDFS_SANITIZE= -DCHORDFS_SYSTEM_LIBRARIES=OFF -DCHORDFS_UNTESTED_ROCKSDB=OFF \
  -DCMAKE_BUILD_TYPE=Release --log-level=WARNING
cmake --build build

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
cpack --config build/CPackConfig.cmake -G 'DEB;RPM;TXZ' -B "$stage"
mkdir -p "$out"
for package in "$stage"/chordfs*.{deb,rpm,tar.xz}; do
  cp "$package" "$out/"
  echo "$out/${package##*/}"
done
