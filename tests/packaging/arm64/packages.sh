#!/usr/bin/env bash
# One command cross-builds the packages and the CSI driver's image for arm64. They hold only arm64 code, and the image's programs
# run with nothing but its libraries. The packages stay in build-arm64/packages for the other tests of this folder.
# shellcheck source=tests/packaging/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

[ "$(uname -m)" = x86_64 ] || skip "the cross build is tested on x86-64"
[ "$(getconf GNU_LIBC_VERSION)" = 'glibc 2.36' ] || skip "releases are made on Debian 12"
quietly "$root/packaging/build-image.sh" --arch arm64 --csi
packages=$root/build-arm64/packages run=$root/packaging/arm64/run.sh
version=$("$run" "$root/build-arm64/bin/chordfs" --version | cut -d ' ' -f 2)
deb=$packages/chordfs_${version}_arm64.deb rpm=$packages/chordfs-$version-1.aarch64.rpm
step "made $(cd "$packages" && du -h chordfs* | awk '{ printf "%s (%s) ", $2, $1 }')"

mkdir "$work"/{deb,rpm,oci,image}
dpkg-deb --extract "$deb" "$work/deb"
rpm2archive - <"$rpm" | tar -xz -C "$work/rpm"
tar -xf "$packages/chordfs-csi-$version-image.tar" -C "$work/oci"
blob() { echo "$work/oci/$(grep -oP "\"$1\":\\[?\"\\K[^\"]+" "$work/oci/manifest.json")"; }
tar -xf "$(blob Layers)" -C "$work/image"
[ "$(dpkg-deb --field "$deb" Architecture)" = arm64 ] || fail "the .deb names another architecture"
[ "$(rpm -qp --queryformat '%{ARCH}' "$rpm")" = aarch64 ] || fail "the .rpm names another architecture"
grep -q '"architecture":"arm64"' "$(blob Config)" || fail "the image names another architecture"
if grep Volumes "$(blob Config)"; then fail "the driver's image has a volume"; fi
for folder in bin lib/chordfs; do
  diff -r "$work"/{deb,rpm}/usr/$folder || fail "the .deb and the .rpm differ in $folder"
  diff -r -x chordfs-csi "$work"/{deb/usr,image/usr/local}/$folder || fail "the .deb and the image differ in $folder"
done

find "$work/image" -type f -exec file {} + | grep ' ELF ' >"$work/code"
if grep -v 'ARM aarch64.*, stripped' "$work/code"; then fail "these files are no stripped arm64 code"; fi
while IFS=: read -r file _; do
  if readelf -lW "$file" | grep '^ *LOAD' | grep -v '0000$'; then fail "$file is not aligned for pages of 64 KiB"; fi
done <"$work/code"
"$run" -strace "$work/deb/usr/bin/chordfs-node" --version >"$work/calls" 2>&1
deny=yes
if grep -q 'mprotect(.*PROT_EXEC' "$work/calls"; then deny=no; fi
grep -qx "MemoryDenyWriteExecute=$deny" "$work/deb/usr/lib/systemd/system/chordfs-node.service" ||
  fail "the node's unit needs MemoryDenyWriteExecute=$deny"
for name in rocksdb libisal fuse3 gcc libc6 libgrpc29; do
  [ -s "$work/image/usr/local/share/doc/chordfs/licenses/$name.txt" ] || fail "the licence of $name is missing"
done
gunzip "$work"/deb/usr/share/man/man1/*
grep -q via "$work/deb/usr/share/man/man1/chordfs-status.1" || fail "a manual page lacks its options"
if grep -rlE "$root/(build|packaging)" "$work"/{deb,image}; then fail "these files contain the build path"; fi
step "all code is for arm64, with licences and manual pages"

for program in chordfs{,-node,-mount,-csi}; do
  for page_bytes in 4096 16384 65536; do
    # QEMU only reports this page size to the program. That is what jemalloc goes by.
    "$run" -L "$work/image" -p $page_bytes -E LD_BIND_NOW=1 -E MALLOC_CONF=stats_print:true \
      "$work/image/usr/local/bin/$program" --version >"$work/said" 2>&1 || fail "$program: $(head "$work/said")"
    grep -q '^Page size: 65536' "$work/said" || fail "jemalloc is not built for pages of 64 KiB"
    huge=never
    [ $page_bytes -ne 4096 ] || huge=always
    grep -qE "opt.thp: \"($huge|not supported)\"" "$work/said" || fail "$program, pages of $page_bytes: $(grep opt.thp "$work/said")"
  done
done
step "the image's programs start with pages of 4, 16 and 64 KiB"
