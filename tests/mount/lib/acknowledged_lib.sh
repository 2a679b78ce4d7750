# Tests that crash a ring under a writer source this file after lib.sh. The writer logs each acknowledged file in a
# manifest outside the ring; see acknowledged.py.
# shellcheck shell=bash disable=SC2154

acknowledge() { CHORDFS_TEST=$work python3 "$here/lib/acknowledged.py" "$@"; }

# enough MANIFEST COUNT WRITER succeeds once the manifest lists COUNT files, or the process WRITER has ended.
enough() { { [ -e "$1" ] && [ "$(wc -l <"$1")" -ge "$2" ]; } || gone "$3"; }
