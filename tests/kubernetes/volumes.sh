#!/usr/bin/env bash
# What a volume promises across the driver's roles: when it is full, deleted, bound in a new cluster, or mirrored to other rings.
# Arguments select steps of volumes.py.
# shellcheck source=tests/kubernetes/csi_lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/csi_lib.sh"

arcs=2
for ring in b c a; do
  CHORDFS_KEYS=$work/keys-$ring
  start_ring "$ring"
done
mount_ring m a
mkdir host
mount --bind --make-shared host host
RINGS="$(peer a) $(peer b) $(peer c)" run_python volumes.py "$(at m)" "$@"
umount host
finish
