#!/bin/sh
# Runs an arm64 program under qemu-user, with the libraries that sysroot.sh has unpacked.
#
#   packaging/arm64/run.sh [QEMU-OPTION...] PROGRAM [ARGUMENT...]
#
# QEMU's default processor has SVE and pointer authentication, which are slow to emulate.
exec qemu-aarch64 -L "$(realpath "$(dirname "$0")/../../build-arm64-sysroot")" -cpu "${QEMU_CPU:-neoverse-n1}" "$@"
