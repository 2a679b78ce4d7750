#!/usr/bin/env bash
# Builds the release in build/ and makes a .deb, an .rpm and a relocatable .tar.xz of it. Packages that are made on Debian 12
# install on the most systems, because they need the glibc of the system that made them.
#
#   packaging/build-packages.sh [--arch arm64] [DIRECTORY]
#
#   --arch arm64   cross-builds in build-arm64/, unless this machine is arm64 itself
#   DIRECTORY      where the packages go; by default the folder packages of the build directory
set -euo pipefail
# shellcheck source=packaging/release.sh
. "$(dirname "${BASH_SOURCE[0]}")/release.sh"

usage() { echo "usage: $0 [--arch arm64] [DIRECTORY]" >&2; exit 2; }
operands=()
while [ $# -gt 0 ]; do
  case $1 in
    --arch) choose_architecture "${2-}"; shift ;;
    --arch=*) choose_architecture "${1#*=}" ;;
    -*) usage ;;
    *) operands+=("$1") ;;
  esac
  shift
done
[ ${#operands[@]} -le 1 ] || usage
out=$(realpath -m "${operands[0]:-$build/packages}")
cd "$root"
# The modes of the staged files become those of the installed files.
umask 022

packaging/install-build-deps.sh package
build_release all

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
cpack --config "$build/CPackConfig.cmake" -G 'DEB;RPM;TXZ' -B "$stage"
mkdir -p "$out"
for package in "$stage"/chordfs*.{deb,rpm,tar.xz}; do
  cp "$package" "$out/"
  echo "$out/${package##*/}"
done
