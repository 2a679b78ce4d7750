#!/usr/bin/env bash
# Measures ChordFS beside GlusterFS, MooseFS and Ceph on this machine, as root, and prints a table. See --help and README.md.
# shellcheck source=tests/released/folder.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../tests/released/folder.sh"
exec python3 -B "$(dirname "${BASH_SOURCE[0]}")/compare.py" "$@"
