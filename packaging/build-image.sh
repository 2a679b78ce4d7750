#!/usr/bin/env bash
# Makes an OCI image of ChordFS that `docker load` and `podman load` read. It needs no container engine and no base image:
# it takes the release archive, and from this machine the few libraries that the archive leaves to the system.
#
#   packaging/build-image.sh [--arch arm64] [--csi[=PROGRAM]] [ARCHIVE [IMAGE]]
#
#   --arch arm64   cross-builds, and takes the libraries from the sysroot, unless this machine is arm64 itself
#   --csi          makes the image chordfs-csi, which adds the CSI driver: PROGRAM, or else a release build of it
#   ARCHIVE        a chordfs-VERSION-linux-*.tar.xz; by default build-packages.sh makes it
#   IMAGE          the file to write; by default chordfs[-csi]-VERSION-image.tar beside the archive
set -euo pipefail
shopt -s inherit_errexit
umask 022
# shellcheck source=packaging/release.sh
. "$(dirname "${BASH_SOURCE[0]}")/release.sh"

usage() { echo "usage: $0 [--arch arm64] [--csi[=PROGRAM]] [ARCHIVE [IMAGE]]" >&2; exit 2; }
name=chordfs driver='' operands=()
while [ $# -gt 0 ]; do
  case $1 in
    --arch) choose_architecture "${2-}"; shift ;;
    --arch=*) choose_architecture "${1#*=}" ;;
    --csi) name=chordfs-csi ;;
    --csi=?*) name=chordfs-csi driver=${1#*=} ;;
    -*) usage ;;
    *) operands+=("$1") ;;
  esac
  shift
done
set -- "${operands[@]}"
[ $# -le 2 ] || usage
[ $# -eq 0 ] || [ -f "$1" ] || fail "$1 is not there: packaging/build-packages.sh makes it"
[ -z "$driver" ] || [ -f "$driver" ] || fail "$driver is not there: --csi alone builds the driver"

if [ $name = chordfs-csi ] && [ -z "$driver" ]; then
  "$root/packaging/install-build-deps.sh" csi
  build_release chordfs-csi >&2
  driver=$build/bin/chordfs-csi
fi
# tee would truncate /dev/stderr if that is a file.
archive=${1-$("$root/packaging/build-packages.sh" --arch "$architecture" | tee >(cat >&2) | grep '\.tar\.xz$' | tail -n 1)}

# The image has no loader cache, and the machine's may name libraries that are not Debian's.
loader=$(readelf --string-dump=.interp /bin/sh | grep -o '/.*')
emulator=() ldd=("$loader" --inhibit-cache --list) strip=strip
if [ -n "$sysroot" ]; then
  "$root/packaging/arm64/sysroot.sh"
  emulator=("$root/packaging/arm64/run.sh")
  ldd=("${emulator[@]}" -E LD_TRACE_LOADED_OBJECTS=1) strip=llvm-strip-22
  export DPKG_ADMINDIR=$sysroot/dpkg
fi

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
files=$stage/files
mkdir -p "$files"/{etc,usr/local,var/lib/chordfs,tmp} "$stage/image/blobs/sha256"
chmod 1777 "$files/tmp"
tar -xf "$archive" -C "$files/usr/local" --strip-components=1 || fail "$archive is no archive"
version=$("${emulator[@]}" "$files/usr/local/bin/chordfs" --version) || fail "$archive holds no ChordFS for $architecture: see --arch"
version=${version##* }
image=${2-$(dirname "$archive")/$name-$version-image.tar}
volumes='"Volumes":{"/var/lib/chordfs":{}},'
if [ -n "$driver" ]; then
  install --strip --strip-program=$strip "$driver" "$files/usr/local/bin/chordfs-csi" || fail "$driver is no program for $architecture"
  # A pod names its volumes itself, and the container runtime would add an anonymous one.
  volumes=
fi
echo 'root:x:0:0::/var/lib/chordfs:' >"$files/etc/passwd"
echo 'root:x:0:' >"$files/etc/group"
echo 'hosts: files dns' >"$files/etc/nsswitch.conf"

# Each library comes with the licence of its Debian package. dpkg may know a file under /lib or under /usr/lib.
licences=$files/usr/local/share/doc/chordfs/licenses
mkdir -p "$licences"
for program in "$files"/usr/local/bin/*; do
  "${ldd[@]}" "$program" || fail "${program##*/} is no program for $architecture"
done >"$stage/loaded"
if grep 'not found' "$stage/loaded" >&2; then fail "these libraries are missing"; fi
grep -oP '(?<=\s)/\S+(?= \()' "$stage/loaded" | grep -vF "$files/" | sort -u >"$stage/libraries"
while read -r library; do
  install -D "$sysroot$library" "$files$library"
  real=/$(realpath --relative-to="$sysroot/" "$sysroot$library")
  echo "*${real#/usr}"
done <"$stage/libraries" | xargs -d '\n' dpkg-query --search | sed '/^diversion /d; s/: .*//' | sort -u >"$stage/packages"
while read -r package; do
  cp "$sysroot/usr/share/doc/${package%%:*}/copyright" "$licences/${package%%:*}.txt"
  dpkg-query --show --showformat='${source:Package}=${source:Version}\n' "$package"
done <"$stage/packages" | sort -u >"$licences/SOURCES-OF-IMAGE"
# Debian's copyright files refer to these texts.
for text in /usr/share/common-licenses/*; do
  if grep -rqF "$text" "$licences"; then cp "$text" "$licences/${text##*/}.txt"; fi
done

# add_blob TYPE stores its input under its hash, and prints the descriptor that refers to it.
add_blob() {
  local hash
  cat >"$stage/blob"
  hash=$(sha256sum "$stage/blob" | cut -d ' ' -f 1)
  printf '"mediaType":"application/vnd.oci.image.%s","digest":"sha256:%s","size":%s' "$1" "$hash" "$(stat -c %s "$stage/blob")"
  mv "$stage/blob" "$stage/image/blobs/sha256/$hash"
}
hash_in() { grep -oP 'sha256:\K\w+' <<<"$1"; }
# The same archive and libraries give the same image.
pack() { tar --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner -c "$@"; }

layer=$(pack -C "$files" . | add_blob layer.v1.tar)
config=$(add_blob config.v1+json <<END
{"architecture":"$architecture","os":"linux",
 "config":{"Env":["PATH=/usr/local/bin"],"Cmd":["chordfs-node","--help"],"ExposedPorts":{"6000/tcp":{}},
  $volumes"Labels":{"org.opencontainers.image.version":"$version"}},
 "rootfs":{"type":"layers","diff_ids":["sha256:$(hash_in "$layer")"]}}
END
)
manifest=$(add_blob manifest.v1+json <<END
{"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json","config":{$config},"layers":[{$layer}]}
END
)
cd "$stage/image"
echo '{"imageLayoutVersion":"1.0.0"}' >oci-layout
echo "{\"schemaVersion\":2,\"manifests\":[{$manifest,\"annotations\":{\"org.opencontainers.image.ref.name\":\"localhost/$name:$version\"}}]}" >index.json
# Docker before version 25 reads only this file.
echo "[{\"Config\":\"blobs/sha256/$(hash_in "$config")\",\"RepoTags\":[\"localhost/$name:$version\"],\"Layers\":[\"blobs/sha256/$(hash_in "$layer")\"]}]" >manifest.json
cd "$OLDPWD"
pack -C "$stage/image" -f "$image" blobs index.json manifest.json oci-layout
echo "$image"
