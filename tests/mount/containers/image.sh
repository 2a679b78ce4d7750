#!/usr/bin/env bash
# Podman loads the image that build-image.sh makes, and runs the command, a node and a mount from it.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/hosts_lib.sh
. "$here/lib/hosts_lib.sh"

# An installation has the files of the archive, and takes no time to compress.
cmake --install "$bin/.." --prefix "$work/chordfs" --strip >/dev/null
tar -cf "$work/archive.tar" -C "$work" chordfs
"$root/packaging/build-image.sh" "$work/archive.tar" "$work/image.tar" >/dev/null
make_host 1
at_end=remove_containers
remove_containers() { podman_on 1 rm --all --force --time 0 >/dev/null 2>&1; }
podman_on 1 load --quiet --input "$work/image.tar" >/dev/null
image=localhost/chordfs:$(chordfs --version | cut -d ' ' -f 2)
in_image() {  # in_image [OPTION...] -- COMMAND...
  local options=()
  while [ "$1" != -- ]; do options+=("$1"); shift; done
  podman_on 1 run --pull never --network host --ulimit nofile=4096 --ulimit nproc=1024 -v chordfs:/var/lib/chordfs \
    "${options[@]}" "$image" "${@:2}"
}
step "the image has $(du -m "$work/image.tar" | cut -f 1) MiB"

node_host[a]=10.9.1.1
start_node a
read -ra join <<<"$(chordfs invite node --via "$(peer a)" 2>/dev/null)"
in_image --rm -- "${join[@]}" >/dev/null
in_image --detach --name node -- chordfs-node 6000 "$(peer a)" --advertise 10.9.1.2:6000 --host server1 >/dev/null
wait_until "the container's node has joined" 120 ring_has a 2
echo kept | chordfs put - /file --via "$(peer a)"
is "the file, read in the container" "$(podman_on 1 exec node chordfs cat /file)" kept
podman_on 1 stop node >/dev/null
is "the node's exit code" "$(podman_on 1 inspect --format '{{.State.ExitCode}}' node)" 0
podman_on 1 start node >/dev/null
wait_whole a
step "a node runs in a container, and comes back with its volume"

mounter=$(in_image --detach --device /dev/fuse --cap-add SYS_ADMIN --security-opt apparmor=unconfined -- \
  chordfs-mount -f /tmp --via "$(peer a)" -o nonempty)
pid=$(podman_on 1 inspect --format '{{.State.Pid}}' "$mounter")
wait_until "the container's mount serves" 120 grep -qs kept "/proc/$pid/root/tmp/file"
podman_on 1 stop "$mounter" node >/dev/null
step "a mount runs in a container"
finish
