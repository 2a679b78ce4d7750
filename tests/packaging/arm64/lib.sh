# The tests of arm64 nodes source this after tests/mount/lib/lib.sh. They run the programs of the archive that packages.sh has
# made, with its bundled libraries. `on_arm64 COMMAND...` runs one of lib.sh's functions with these programs.
# shellcheck shell=bash disable=SC2154,SC2034

[ "$(uname -m)" = x86_64 ] || skip "the cross build is tested on x86-64"
archive=$root/build-arm64/packages/chordfs-$(chordfs --version | cut -d ' ' -f 2)-linux-aarch64.tar.xz
[ -f "$archive" ] || skip "$archive is missing: run packaging/build-packages.sh --arch arm64"
mkdir "$work"/{arm64,emulated}
tar -xf "$archive" -C "$work/arm64" --strip-components 1
for program in chordfs-node chordfs; do
  printf '#!/bin/bash\nexec %q %q "$@"\n' "$root/packaging/arm64/run.sh" "$work/arm64/bin/$program" >"$work/emulated/$program"
  chmod +x "$work/emulated/$program"
done

on_arm64() {
  local bin=$work/emulated
  "$@"
}
