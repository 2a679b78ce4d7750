#!/usr/bin/env bash
# One release build gives three packages. They need only what they declare, and work on minimal systems of Debian 12 and 13.
# CHORDFS_TEST_PACKAGES names a directory with finished packages of build/, which are then not made again.
# shellcheck source=tests/packaging/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

need_roots
[ "$(getconf GNU_LIBC_VERSION)" = 'glibc 2.36' ] || skip "packages that install on Debian 12 are made on Debian 12"
programs=(chordfs-node chordfs-mount chordfs)
packages=${CHORDFS_TEST_PACKAGES:-$work/packages}

make_packages() { [ -n "${CHORDFS_TEST_PACKAGES-}" ] || quietly "$root/packaging/build-packages.sh" "$packages"; }
make_roots() { make_root bookworm; make_root trixie; }
side_by_side make_packages make_roots
deb=$(echo "$packages"/chordfs_*.deb) rpm=$(echo "$packages"/chordfs-*.rpm) archive=$(echo "$packages"/chordfs-*.tar.xz)
step "made $(cd "$packages" && du -h chordfs* | awk '{ printf "%s (%s) ", $2, $1 }')"

# ---- The files ----

mkdir "$work"/{deb,rpm,archive}
dpkg-deb --raw-extract "$deb" "$work/deb"
rpm2archive - <"$rpm" | tar -xz -C "$work/rpm"
tar -xf "$archive" -C "$work/archive" --strip-components 1
for folder in bin lib/chordfs share/doc/chordfs/licenses; do
  diff -r "$work/archive/$folder" "$work/deb/usr/$folder" || fail "the archive and the .deb differ in $folder"
  diff -r "$work/archive/$folder" "$work/rpm/usr/$folder" || fail "the archive and the .rpm differ in $folder"
done
[ "$(uname -m)" != x86_64 ] || grep -qx MemoryDenyWriteExecute=yes "$work/deb/usr/lib/systemd/system/chordfs-node.service" ||
  fail "the node's unit allows writable code"

needed() { readelf -d "$1" | sed -n 's/.*(NEEDED).*\[\(.*\)\]/\1/p'; }
from_system='^(ld-linux.*|lib(c|m|dl|gcc_s|ssl|crypto|systemd)\.so\.[0-9]+)$'
for file in "$work"/archive/{bin,lib/chordfs}/*; do
  for library in $(needed "$file"); do
    [[ $library =~ $from_system ]] || [ -f "$work/archive/lib/chordfs/$library" ] || fail "${file##*/} needs $library"
  done
  newest=$(readelf -V "$file" | grep -oP 'Name: GLIBC_\K[0-9.]+' | sort -V | tail -n 1)
  dpkg --compare-versions "$newest" le 2.36 || fail "${file##*/} needs glibc $newest"
done
for program in "${programs[@]}"; do
  file=$work/archive/bin/$program
  # shellcheck disable=SC2016
  [[ $(readelf -d "$file") = *'Library runpath: [$ORIGIN/../lib/chordfs]'* ]] || fail "$program has another run path"
  nm -D --defined-only "$file" >"$work/exported"
  if grep -E ' (ZSTD_|LZ4|BZ2_|inflate|deflate)' "$work/exported"; then fail "$program would replace the system's compressors"; fi
  grep -q ' T malloc$' "$work/exported" || fail "jemalloc does not replace malloc in $program"
  [[ $(MALLOC_CONF=stats_print:true "$file" --version 2>&1) = *'opt.oversize_threshold: 0'* ]] ||
    fail "jemalloc does not read the settings of $program"
done
step "the programs need only glibc 2.36, OpenSSL and libsystemd"

grep -oP '\{Defect::\w+, "\K\w+' "$root/proto/state/defects.cc" >"$work/defects" || fail "no names of defects were found"
for program in "${programs[@]}"; do
  if grep -aowFf "$work/defects" "$work/archive/bin/$program"; then fail "$program names planted defects"; fi
  nm "$root/build/bin/$program" >"$work/symbols"
  grep -q ' T main$' "$work/symbols" || fail "build/bin/$program has no symbols"
  if grep planted_defect "$work/symbols"; then fail "$program has planted defects"; fi
done
step "they have no planted defects"

for folder in proto daemon fuse tools build; do
  if grep -rlF "$root/$folder/" "$work"/{deb,rpm,archive}; then fail "these files contain the build path $root/$folder"; fi
done
step "no packaged file contains the build path"

quietly lintian --allow-root --fail-on error "$deb"
rpm -qp --requires "$rpm" | grep -v '^rpmlib(' | sed 's/()(64bit)//' | sort -u | diff - <(
  printf '%s\n' /bin/sh /usr/bin/fusermount3 'glibc >= 2.36' libcrypto.so.3 libssl.so.3 libsystemd.so.0
) || fail "the .rpm has other requirements"
if rpm -qp --provides "$rpm" | grep -v '^chordfs'; then fail "the .rpm offers its libraries to other packages"; fi
if rpm -qpl "$rpm" | grep -v chordfs; then fail "the .rpm owns directories of the system"; fi
[ "$(rpm -qp --queryformat '[%{FILEFLAGS:fflags} %{FILENAMES}\n]' "$rpm" | grep '^c')" = 'cn /etc/chordfs/node.toml' ] ||
  fail "node.toml is not the one config(noreplace) file"
for tag in POSTIN PREUN POSTUN; do
  [[ $(rpm -qp --queryformat "%{$tag}" "$rpm") = *"$(cat "$root/packaging/service/scriptlets.sh")"* ]] ||
    fail "the .rpm's $tag lacks the shared code"
done
step "lintian finds no error, and the .rpm declares what it should"

# ---- On minimal systems ----

# The tests are copied, because an ordinary user may not be able to read the checkout.
copy_tests() {
  mkdir -p "$roots/$1"/opt/check/{tests,packaging}
  cp "$root/README.md" "$roots/$1/opt/check/"
  cp -r "$root/packaging/manual" "$roots/$1/opt/check/packaging/"
  cp -r "$root"/tests/{mount,packaging} "$roots/$1/opt/check/tests/"
  cp "$deb" "$roots/$1/opt/check/chordfs.deb"
  cp "$rpm" "$roots/$1/opt/check/chordfs.rpm"
  cp "$archive" "$roots/$1/opt/check/chordfs.tar.xz"
  chmod -R a+rX "$roots/$1/opt/check"
}
use_programs() {  # use_programs SUITE BIN [COMMAND...]: COMMAND changes the user.
  local script
  quietly inside "$1" "${@:3}" env "CHORDFS_BIN=$2" /opt/check/tests/mount/commands/session.sh packaging/manual/quick-start.md
  for script in mount/commands/session.sh packaging/installed.sh; do
    quietly inside "$1" "${@:3}" env "CHORDFS_BIN=$2" "/opt/check/tests/$script"
  done
}
has_user() {
  [ "$(inside "$1" stat -c '%U:%G %a' /var/lib/chordfs-node)" = 'chordfs-node:chordfs-node 700' ] ||
    fail "$1: the node has no user or no private directory"
}
is_removed() {
  quietly inside "$1" test ! -e /usr/bin/chordfs -a ! -e /usr/lib/chordfs -a -d /var/lib/chordfs-node
  quietly inside "$1" sh -c 'userdel chordfs-node && rmdir /var/lib/chordfs-node'
}

check_deb() {
  local program
  apt_install "$1" /opt/check/chordfs.deb
  for program in "${programs[@]}"; do quietly inside "$1" env LD_BIND_NOW=1 "$program" --version; done
  has_user "$1"
  # Only the test scripts need these packages, so they come after the programs have run without them.
  apt_install "$1" python3 procps xz-utils
  use_programs "$1" /usr/bin
  quietly inside "$1" dpkg --purge chordfs
  is_removed "$1"
  step "$1: the .deb installs, runs the README's session, and is purged"
}

check_archive() {
  local as_user=(setpriv --reuid 1000 --regid 1000 --clear-groups env HOME=/home/newcomer)
  inside "$1" id newcomer >/dev/null 2>&1 || quietly inside "$1" useradd --create-home --uid 1000 newcomer
  quietly inside "$1" "${as_user[@]}" sh -ec \
    'mkdir -p ~/"any where" && tar -xf /opt/check/chordfs.tar.xz -C ~/"any where" --strip-components 1'
  use_programs "$1" '/home/newcomer/any where/bin' "${as_user[@]}"
  step "$1: the archive runs the README's session for an ordinary user"
}

# Debian's rpm has an empty database, so the requirements are compared above and not resolved here.
check_rpm() {
  apt_install "$1" rpm
  quietly inside "$1" rpm --install --nodeps /opt/check/chordfs.rpm
  has_user "$1"
  quietly inside "$1" env CHORDFS_BIN=/usr/bin /opt/check/tests/packaging/installed.sh
  echo '# edited' >>"$roots/$1/etc/chordfs/node.toml"
  quietly inside "$1" rpm --reinstall --nodeps /opt/check/chordfs.rpm
  grep -qx '# edited' "$roots/$1/etc/chordfs/node.toml" || fail "installing the .rpm again has replaced node.toml"
  quietly inside "$1" rpm --erase chordfs
  is_removed "$1"
  step "$1: the .rpm installs, mounts, keeps an edited node.toml, and is erased"
}

on_debian12() { copy_tests bookworm; check_deb bookworm; check_archive bookworm; }
on_debian13() { copy_tests trixie; check_deb trixie; check_archive trixie; check_rpm trixie; }
side_by_side on_debian12 on_debian13
