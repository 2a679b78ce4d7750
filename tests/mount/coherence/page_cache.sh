#!/usr/bin/env bash
# Two hosts share pages of a file: through mappings under locks, and past the page cache with -o direct_io.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

part() { CHORDFS_TEST=$work python3 "$here/coherence/page_cache.py" "$1" "$(at "$2")/$1" "$(at other)/$1" "${@:3}" || fail "$1"; }

start_node a
mount_options=(-o cache-size=32M)
mount_ring other a
mount_ring m a

for first in here there; do
  part slices_outlive_worker m "$first" "${mount_pid[m]}"
  part slices_outlive_reading m "$first"
done
step "locked slices of one page survive a kill of the worker, and a read of more than the mount caches"

part wait_is_explained m "$work/log/mount-other.1.log"
step "the log says why a lock on a mapped file is not granted"

mount_ring third a
part large_slices_end m "$(at third)/large_slices_end"
step "three hosts write large slices of one mapping at once"

mount_options=(-o direct_io)
mount_ring direct a
part rewrites_give_no_zeros direct
step "with direct_io, a reader gets no zeros from a file that is being rewritten"
finish
