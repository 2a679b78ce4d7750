#!/usr/bin/env bash
# Quotas hold for 20 programs on 3 mounts, nested, for bytes and files, for what is moved in and for the command; df and
# du tell of them, and after rm there is room at once.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

start_ring a b c
export CHORDFS_VIA
CHORDFS_VIA=$(peer a)
mount_ring one a
mount_ring two b
mount_ring three c
m=$(at one)
put() { dd if=/dev/zero of="$1" bs=1M count="$2" status=none; }  # put FILE MiB
used() { chordfs du --check --json "$1" | field "f\"{j['bytes']} {j['files']}\""; }
over='Disk quota exceeded'

limit=$(sized 40 200)  # MiB
mkdir "$m/shared"
chordfs quota set "$m/shared" --size "${limit}M"
python3 "$here/space/quota_writers.py" $((limit << 20)) 20 "$work"/mnt/{one,two,three}/shared
chordfs du --check "$m/shared"
is "the size that df shows" "$(df --output=size -B1M "$(at two)/shared/3" | tail -n 1 | xargs)" "$limit"
fails_saying "$over" put "$(at three)/shared/more" $((limit / 10 + 1))
put "$m/elsewhere" 21
rm -r "$m"/shared/*
put "$(at three)/shared/more" $((limit * 95 / 100))
step "20 programs on 3 mounts; after rm there is room at once"

mkdir "$m/mapped"
chordfs quota set "$m/mapped" --size 64K
python3 - "$m/mapped/file" <<'PYTHON'
import errno, mmap, os, sys
with open(sys.argv[1], "w+b", buffering=0) as file:
    file.write(bytes(4096))
    writer = os.open(sys.argv[1], os.O_WRONLY)
    with mmap.mmap(file.fileno(), 4096) as mapping:
        mapping[:6] = b"mapped"
        try:
            sys.exit(f"{os.write(writer, b'x' * 120000)} bytes were written over the quota")
        except OSError as error:
            assert error.errno == errno.EDQUOT, error
        assert mapping[:6] == b"mapped", mapping[:6]
PYTHON
rm -r "$m/mapped"
step "a refused write leaves a dirty mapping as it was"

dd if=/dev/zero of="$(at three)/shared/more" bs=1M count=$((limit / 2)) conv=notrunc,fsync status=none
truncate -s 1M "$(at three)/shared/more"
is "bytes and files after writing over and cutting" "$(used /shared)" "1048576 1"
mkdir "$m/shared/inner"
chordfs quota set /shared/inner --size 10M --files 20
fails_saying "$over" put "$(at two)/shared/inner/large" 11
rm "$(at two)/shared/inner/large"
fails_saying "$over" touch "$m"/shared/inner/{1..30}
is "files that a quota of 20 let in" "$(find "$m/shared/inner" -type f | wc -l)" 20
rm "$m"/shared/inner/*
chordfs quota set /shared/inner --size 1G
fails_saying "$over" put "$m/shared/inner/large" $((limit + 1))
rm "$m/shared/inner/large"
is "quotas listed" "$(chordfs quota ls --json | field "[(q['path'], q['files_max']) for q in j['quotas']]")" \
  "[('/shared', None), ('/shared/inner', 20)]"
step "nested: each of the two holds"

chordfs quota set /shared --size 30M
mkdir -p "$m/outside/deep"
put "$m/outside/deep/file" 30
fails_saying "$over" mv "$m/outside" "$m/shared/"
fails_saying 'quota' chordfs put "$m/outside/deep/file" /shared/file
rm -f "$m/shared/file"
mv "$m/elsewhere" "$m/shared/inner/"
is "bytes and files after a file was moved in" "$(used /shared)" "$((22 << 20)) 3"
rm "$m/shared/inner/elsewhere"
put "$m/shared/other" 20
fails_saying 'quota' chordfs restore /shared/inner/elsewhere
step "what is moved in, put or restored needs room too"

mkdir "$m/granted"
chordfs quota set /granted --size 16M
put "$(at three)/granted/first" 1
kill -s KILL "$(server_of three)"
put "$m/granted/rest" 15
rm -r "$m/granted"
step "a mount whose worker was restarted returns its grant"

mkdir "$m/mapped"
chordfs quota set /mapped --size 1M
truncate -s 2M "$m/mapped/file"
may_lose one /mapped/file
fails_saying "$over" python3 -c 'import mmap, os, sys
pages = mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 0)
pages[:] = b"x" * len(pages)
pages.flush()' "$m/mapped/file"
must_fail "the sync of the mount" sync "$m"
cmp "$m/mapped/file" "$(at two)/mapped/file" || fail "the writer's mount shows pages that were refused"
rm -r "$m/mapped"
step "mapped pages beyond a quota are reported, and leave the page cache"

mkdir "$m/sparse"
chordfs quota set /sparse --size 64K
may_lose one /sparse/file
python3 - "$m/sparse/file" "$(at two)/sparse/file" <<'END' || fail "stores beside refused pages"
import errno, mmap, os, sys
from errors import error_of
DATA, RESERVED, SIZE = 5000, 8192, 256 << 10
file = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
os.write(file, b"o" * DATA)
os.posix_fallocate(file, SIZE - RESERVED, RESERVED)
os.fsync(file)
with mmap.mmap(file, SIZE) as pages:
    assert pages[:DATA + 1] == b"o" * DATA + b"\0"
    pages[:] = b"x" * SIZE
    assert error_of(pages.flush) == errno.EDQUOT
with open(sys.argv[2], "rb") as other:
    found = other.read()
assert found.startswith(b"x" * DATA) and found.endswith(b"x" * RESERVED), found.count(b"x")
assert found.count(b"x") <= 64 << 10
END
must_fail "the sync of the mount" sync "$m"
rm -r "$m/sparse"
step "stores that need no quota are written beside those that it refuses"

mkdir "$m/parts"
chordfs quota set /parts --size 2M
python3 - "$m/parts/file" "$(at two)/parts/file" <<'END' || fail "a refused direct write"
import errno, mmap, os, sys
from errors import error_of
MIB = 1 << 20
late = os.open(sys.argv[2], os.O_RDWR | os.O_CREAT | os.O_DIRECT)
with open(sys.argv[1], "r+b", 0) as first:
    first.write(b"x" * 2 * MIB)
    os.fsync(first.fileno())
assert error_of(os.pwrite, late, mmap.mmap(-1, MIB), 2 * MIB) == errno.EDQUOT
assert os.path.getsize(sys.argv[1]) == 2 * MIB, "the kernel has cut the file to its cached size"
plain = os.open(sys.argv[2], os.O_WRONLY)
assert error_of(os.pwrite, plain, b"x" * MIB, 2 * MIB) == errno.EDQUOT
os.ftruncate(plain, MIB)
assert os.path.getsize(sys.argv[1]) == MIB
END
rm -r "$m/parts"
step "a refused direct write leaves what another host has written"

kill_all_nodes
for name in a b c; do launch_node $name; done
for name in a b c; do node_serves $name; done
wait_whole a
fails_saying "$over" put "$(at two)/shared/after" 10
chordfs quota rm /shared
mv "$m/outside" "$m/shared/"
put "$(at two)/shared/after" 10
is "bytes and files at the end" "$(used /shared)" "$((61 << 20)) 7"
fails_saying 'directory' chordfs quota set /shared/after --size 1M
fails_saying 'size' chordfs quota set /shared --size lots
wait_until "chordfs verify" 60 verifies a
step "a quota outlives a restart, and ends with quota rm"
finish
