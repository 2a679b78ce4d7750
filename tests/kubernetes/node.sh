#!/usr/bin/env bash
# The roles `node` and `mounter` publish volumes, and hand their mounts to each other while programs use them.
# shellcheck source=tests/kubernetes/csi_lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/csi_lib.sh"

start_ring a b c
# On a busy machine a restart may take longer than a silent mount keeps its locks by default.
chordfs timeouts --lock 5min --via "$(peer a)" >/dev/null
mount_ring m a
mkdir host
mount --bind --make-shared host host
METRICS=$(for port in "${node_port[@]}"; do echo "127.0.0.1:$((port + 10000))"; done)
export METRICS
CHORDFS_VIA=$(via a b) run_python node.py "$(at m)" "${node_pid[@]}"
umount host
finish
