#!/usr/bin/env bash
# The controller's calls on a real ring: repeated, raced, killed midway, and with bad input.
# shellcheck source=tests/kubernetes/csi_lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/csi_lib.sh"

start_ring a b c
mount_ring m a
# The frozen controller is fenced in mid-copy.
may_lose controller /k8s/.lock '/k8s/.new-copy*' '/k8s/copy*'
CHORDFS_VIA=$(via a b) run_python controller.py "$(at m)" "${node_pid[@]}"
finish
