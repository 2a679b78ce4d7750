#!/usr/bin/env bash
# Preallocated ranges count in st_blocks and quotas, and a write into one needs no more of the quota.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

start_ring a
mount_ring m a
db=$(at m)/db
mib=$((1 << 20))
mkdir "$db"
chordfs quota set "$db" --size 4M
used() { chordfs du "$db" --json | field "j['bytes']"; }

fallocate -l 1M "$db/log"
is "st_blocks" "$(stat -c '%s %b' "$db/log")" "$mib 2048"
fallocate --keep-size -o 1M -l 1M "$db/log"
is "st_blocks beyond the end" "$(stat -c '%s %b' "$db/log")" "$mib 4096"
is "the sum" "$(used)" $((2 * mib))
fails_saying 'quota exceeded' fallocate -l 3M "$db/large"
is "the size of a file that was refused" "$(stat -c %s "$db/large")" 0

step "the rest of the quota is used up, and the preallocated ranges take their data"
fails_saying 'quota exceeded' dd if=/dev/zero of="$db/table" bs=256k count=9
head -c 2M /dev/urandom >payload
dd if=payload of="$db/log" bs=64k conv=notrunc,fsync status=none
cmp payload "$db/log"
is "the sum" "$(used)" $((4 * mib))

step "punching and truncating give the room back"
rm "$db/table"
fallocate -l 2M "$db/spare"
fallocate --punch-hole -l 1M "$db/spare"
is "the sum" "$(used)" $((3 * mib))
truncate -s 0 "$db/spare"
chordfs du --check "$db"
is "the sum" "$(used)" $((2 * mib))

chordfs quota rm "$db"
fails_saying 'No space left\|quota exceeded' fallocate -l 900T "$db/huge"
finish
