# The tests with an orchestrator source this file. It gives them hosts without privileges, and the driver's image.
# shellcheck shell=bash
# shellcheck source=tests/kubernetes/csi_lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/csi_lib.sh"

orchestrators=/usr/local/lib/chordfs-tests/kubernetes/bin
[ -x $orchestrators/kubelet ] || skip "Kubernetes is missing: tests/kubernetes/install.sh"
cmake --install "$bin/.." --prefix "$work/chordfs" --strip >/dev/null
build_image() {  # build_image FILE packs what is in $work/chordfs.
  tar -cf "$work/archive.tar" -C "$work" chordfs
  "$root/packaging/build-image.sh" --csi="$bin/chordfs-csi" "$work/archive.tar" "$1" >/dev/null
}
build_image "$work/driver.tar"
# shellcheck disable=SC2034
driver_image=localhost/chordfs-csi:$(chordfs --version | cut -d ' ' -f 2)
# shellcheck source=tests/mount/lib/docker_lib.sh
. "$here/lib/docker_lib.sh"

# Hosts reach this ring at 10.9.0.1.
start_outside_ring() {
  local name
  ip address add 10.9.0.1/32 dev lo
  for name in a b c; do node_host[$name]=10.9.0.1; done
  start_ring a b c
  CHORDFS_VIA=$(via a b)
  export CHORDFS_VIA
  mount_ring m a
}
