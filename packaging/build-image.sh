#!/usr/bin/env bash
# Makes an OCI image of ChordFS that `docker load` and `podman load` read. It needs no container engine and no base image:
# it takes the release archive, and from this machine the few libraries that the archive leaves to the system.
#
#   packaging/build-image.sh [ARCHIVE [IMAGE]]
#
#   ARCHIVE   a chordfs-VERSION-linux-*.tar.xz; by default build-packages.sh makes it
#   IMAGE     the file to write; by default chordfs-VERSION-image.tar beside the archive
set -euo pipefail
shopt -s inherit_errexit
umask 022

fail() { echo "build-image: $*" >&2; exit 1; }
if [ $# -gt 2 ] || [[ ${1-} = -* ]]; then
  echo "usage: $0 [ARCHIVE [IMAGE]]" >&2
  exit 2
fi
archive=${1-$("$(dirname "${BASH_SOURCE[0]}")/build-packages.sh" | tee /dev/stderr | grep '\.tar\.xz$' | tail -n 1)}
[ -f "$archive" ] || fail "$archive is not there: packaging/build-packages.sh makes it"
command -v dpkg-query >/dev/null || fail "the libraries and their licences are taken from Debian: run this there"

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
files=$stage/files
mkdir -p "$files"/{etc,usr/local,var/lib/chordfs,tmp} "$stage/image/blobs/sha256"
chmod 1777 "$files/tmp"
tar -xf "$archive" -C "$files/usr/local" --strip-components=1 || fail "$archive is no archive"
version=$("$files/usr/local/bin/chordfs" --version) || fail "$archive holds no ChordFS that runs on this machine"
version=${version##* }
image=${2-$(dirname "$archive")/chordfs-$version-image.tar}
echo 'root:x:0:0::/var/lib/chordfs:' >"$files/etc/passwd"
echo 'root:x:0:' >"$files/etc/group"
echo 'hosts: files dns' >"$files/etc/nsswitch.conf"

# Each library comes with the licence of its Debian package. dpkg may know a file under /lib or under /usr/lib.
licences=$files/usr/local/share/doc/chordfs/licenses
mkdir -p "$licences"
ldd "$files"/usr/local/bin/* | grep -oP '(?<=\s)/\S+(?= \()' | grep -vF "$files/" | sort -u >"$stage/libraries"
while read -r library; do
  install -D "$library" "$files$library"
  real=$(realpath "$library")
  package=$(dpkg-query --search "*${real#/usr}" | head -n 1)
  cp "/usr/share/doc/${package%%:*}/copyright" "$licences/${package%%:*}.txt"
  dpkg-query --show --showformat='${source:Package}=${source:Version}\n' "${package%%: *}"
done <"$stage/libraries" | sort -u >"$licences/SOURCES-OF-IMAGE"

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
{"architecture":"$(dpkg --print-architecture)","os":"linux",
 "config":{"Env":["PATH=/usr/local/bin"],"Cmd":["chordfs-node","--help"],"ExposedPorts":{"6000/tcp":{}},
  "Volumes":{"/var/lib/chordfs":{}},"Labels":{"org.opencontainers.image.version":"$version"}},
 "rootfs":{"type":"layers","diff_ids":["sha256:$(hash_in "$layer")"]}}
END
)
manifest=$(add_blob manifest.v1+json <<END
{"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json","config":{$config},"layers":[{$layer}]}
END
)
cd "$stage/image"
echo '{"imageLayoutVersion":"1.0.0"}' >oci-layout
echo "{\"schemaVersion\":2,\"manifests\":[{$manifest,\"annotations\":{\"org.opencontainers.image.ref.name\":\"localhost/chordfs:$version\"}}]}" >index.json
# Docker before version 25 reads only this file.
echo "[{\"Config\":\"blobs/sha256/$(hash_in "$config")\",\"RepoTags\":[\"localhost/chordfs:$version\"],\"Layers\":[\"blobs/sha256/$(hash_in "$layer")\"]}]" >manifest.json
cd "$OLDPWD"
pack -C "$stage/image" -f "$image" blobs index.json manifest.json oci-layout
echo "$image"
