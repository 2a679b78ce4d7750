#!/usr/bin/env bash
# packages.sh runs this on installed programs: a mount with bundled libraries survives a kill, and `--replace` works.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../mount/lib/lib.sh"

# Debian has a libfuse and a libstdc++ of its own, which would hide a wrong run path.
for library in libfuse3 libstdc++; do
  [[ $(ldd "$bin/chordfs-mount") = *"/lib/chordfs/$library.so"* ]] || fail "the mount does not load the bundled $library"
done

start_node a
mount_ring m a
exec 3>"$(at m)/open"
printf 'first ' >&3

server=$(server_of m)
kill -s KILL "$server"
wait_until "the server is gone" 60 gone "$server"
printf 'second ' >&3

server=$(server_of m)
"$bin/chordfs-mount" --replace "$(at m)" 3>&- || fail "--replace"
printf 'third' >&3
exec 3>&-
[ "$(server_of m)" != "$server" ] || fail "--replace has kept the old server"
[ "$(cat "$(at m)/open")" = 'first second third' ] || fail "the file that stayed open has: $(cat "$(at m)/open")"
finish
