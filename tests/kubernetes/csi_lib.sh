# The tests of the CSI driver source this file instead of ../mount/lib/lib.sh.
# shellcheck shell=bash
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../mount/lib/lib.sh"

isolated || skip "the driver's tests need root"
[ -x "$bin/chordfs-csi" ] || skip "chordfs-csi is not built: packaging/install-build-deps.sh test, then cmake"
protoc --proto_path="$root/tools/csi/protocol" --python_out="$work" csi.proto registration.proto
export CHORDFS_BIN=$bin PYTHONPATH=$PYTHONPATH:$work

# Debian's gRPC is for Debian's Python, which need not be the first in PATH.
run_python() { CHORDFS_TEST=$work /usr/bin/python3 "$root/tests/kubernetes/$1" "${@:2}"; }
