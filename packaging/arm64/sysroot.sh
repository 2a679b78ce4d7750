#!/usr/bin/env bash
# Prepares a cross build for arm64: unpacks Debian's arm64 libraries and GCC 16's C++ library into build-arm64-sysroot, and
# installs qemu-user and Clang, for which alone it needs root. It does nothing if all is there. Remove the folder to get newer
# libraries.
set -euo pipefail
shopt -s inherit_errexit
umask 022

say() { echo "arm64/sysroot: $*" >&2; }
[ $# -eq 0 ] || { echo "usage: $0" >&2; exit 2; }
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
sysroot=$root/build-arm64-sysroot

# One sysroot serves the release, the CSI driver and the tests. CMake's checks of the compiler link with Debian's C++ library.
libraries=$("$root/packaging/install-build-deps.sh" --list test | grep -e '-dev$' | grep -vE '^(dpkg|libclang)-')
gcc=$(dpkg-query --show --showformat='${Version}' "libstdc++6:$(dpkg --print-architecture)")
mapfile -t packages < <(printf '%s\n' "$libraries" "libstdc++-${gcc%%.*}-dev" | LC_ALL=C sort)

tools=(qemu-user clang-22 lld-22 llvm-22)
if ! hash qemu-aarch64 clang++-22 ld.lld-22 llvm-strip-22 2>/dev/null; then
  [ "$(id -u)" -eq 0 ] || { say "run this script as root, or install ${tools[*]}"; exit 1; }
  say "installing ${tools[*]}"
  apt-get update -qq || say "apt-get update failed; going on with the package lists that are there"
  # The recommended qemu-user-binfmt would register the emulator with the kernel.
  DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-remove --no-install-recommends "${tools[@]}" >/dev/null
fi
runtime=(libstdcxx-devel_linux-aarch64=16 libgcc-devel_linux-aarch64=16)
[ "$(cat "$sysroot/packages" 2>/dev/null)" != "${packages[*]} ${runtime[*]}" ] || exit 0
hash micromamba 2>/dev/null || { say "GCC 16's C++ library for arm64 comes from conda-forge: install micromamba"; exit 1; }

say "unpacking ${#packages[@]} packages and their dependencies into $sysroot"
apt=$(mktemp -d)
trap 'rm -rf "$apt"' EXIT
# apt downloads as the user _apt.
chmod 755 "$apt"
mkdir -p "$apt"/{lists,archives}/partial
: >"$apt/status"
# The sources, keys and proxies are the machine's. Its hooks are cleared, because they work on the machine's own state.
cat >"$apt/apt.conf" <<END
#clear APT::Architectures;
#clear APT::Update;
#clear DPkg;
APT::Architecture "arm64";
APT::Architectures { "arm64"; };
Acquire::Languages "none";
Dir::State "$apt";
Dir::State::lists "$apt/lists";
Dir::State::status "$apt/status";
Dir::Cache "$apt";
Dir::Cache::archives "$apt/archives";
END
apt-get -c "$apt/apt.conf" -qq update >&2 || say "apt-get update failed for some source; going on with the others"
apt-get -c "$apt/apt.conf" -qq install --download-only --no-install-recommends "${packages[@]}" >&2

rm -rf "$sysroot"
mkdir -p "$sysroot"/{usr/lib,dpkg/info}
ln -s usr/lib "$sysroot/lib"
# Clang names the C++ headers as lib/../include, which Ninja shortens without following the link. It would always rebuild.
ln -s usr/include "$sysroot/include"
for package in "$apt"/archives/*.deb; do
  # The files get the present time, so that Ninja rebuilds what older libraries went into. qemu-user would show the excluded
  # folders in place of the machine's. dpkg-query reads the folder dpkg to tell whose licence a library has.
  dpkg-deb --fsys-tarfile "$package" |
    tar -xv -C "$sysroot" --touch --keep-directory-symlink --no-same-owner --exclude=./{etc,var,bin,sbin,usr/bin,usr/sbin} |
    sed -n 's|^\.\(.*[^/]\)$|\1|p' >"$sysroot/dpkg/info/$(dpkg-deb --field "$package" Package).list"
  dpkg-deb --field "$package" Package Source Version Architecture Maintainer Description
  printf 'Status: install ok installed\n\n'
done >"$sysroot/dpkg/status"
# An absolute link would lead to the machine's own files.
find "$sysroot" -type l -lname '/*' | while read -r link; do ln -sfnr "$sysroot$(readlink "$link")" "$link"; done
micromamba create --quiet --yes --prefix "$sysroot/conda" --override-channels --channel conda-forge --no-deps "${runtime[@]}" >&2
ln -sr "$sysroot"/conda/lib/gcc/aarch64-conda-linux-gnu/16.* "$sysroot/gcc"
ln -sfr "$sysroot/gcc/libstdc++.so.6" "$sysroot/usr/lib/aarch64-linux-gnu/libstdc++.so.6"
echo "${packages[*]} ${runtime[*]}" >"$sysroot/packages"
