#!/usr/bin/env bash
# What systemd and the package need of a node: options in a file, word when it serves; and where `cmake --install` puts things.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

port=$(free_port)
# With a byte order mark and the line ends of Windows.
sed '1s/^/\xef\xbb\xbf/; s/$/\r/' >"$work/node.toml" <<END
# A comment.
port = $port
listen = "127.0.0.1"
data = "$work/data/served"
#replicas = 5
evict-after = 20
END

# It says that it is ready when it serves, and not before.
cat >"$work/ready.py" <<'PY'
import os, socket, subprocess, sys
path = os.environ["NOTIFY_SOCKET"]
word = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
word.bind(path)
word.settimeout(60)
node = subprocess.Popen(sys.argv[2:], stderr=open(sys.argv[1], "wb"))
assert word.recv(1000) == b"READY=1"
assert b"serving" in open(sys.argv[1], "rb").read()
node.terminate()
sys.exit(node.wait(60))
PY
export NOTIFY_SOCKET=$work/notify
CHORDFS_TEST=$work python3 "$work/ready.py" "$work/log/node-served.log" "$bin/chordfs-node" --config "$work/node.toml" ||
  fail "a node with its options in a file: $(cat "$work/log/node-served.log")"
grep -q "serving on 127.0.0.1:$port, a new ring" "$work/log/node-served.log" || fail "not as the file says"
other=$(free_port)
rm "$work/notify"
CHORDFS_TEST=$work python3 "$work/ready.py" "$work/log/node-served.log" "$bin/chordfs-node" --config "$work/node.toml" "$other" ||
  fail "the command line beside a file: $(cat "$work/log/node-served.log")"
grep -q "serving on 127.0.0.1:$other, back in its ring" "$work/log/node-served.log" || fail "the command line does not win"
unset NOTIFY_SOCKET
step "options stand in a file, and the command line wins; systemd hears when it serves"

refused() {  # refused PATTERN: with this file.
  local code=0
  CHORDFS_TEST=$work "$bin/chordfs-node" --config "$work/wrong.toml" 2>"$work/log/refusal" || code=$?
  [ $code -eq 2 ] || fail "code $code: $(cat "$work/log/refusal")"
  [ "$(wc -l <"$work/log/refusal")" -eq 1 ] || fail "not one line: $(cat "$work/log/refusal")"
  grep -q -- "$1" "$work/log/refusal" || fail "does not say $1: $(cat "$work/log/refusal")"
  step "$(cut -c 1-150 "$work/log/refusal")"
}
refused wrong.toml
printf 'port = 6000\nreplica = 5\n' >"$work/wrong.toml"
refused 'wrong.toml:2: replica is not an option'
printf 'port = "many"\n' >"$work/wrong.toml"
refused many

cmake --install "$bin/.." --prefix "$work/prefix" >"$work/log/install"
if find "$work/prefix" -path '*/lib/chordfs/*' -exec readelf --dynamic {} + | grep -E 'RPATH|RUNPATH'; then
  fail "a bundled library looks for others outside the installation"
fi
gzip -dc "$work/prefix/share/man/man1/chordfs-put.1.gz" | contains "^chordfs-put .- Copies a file" || fail "no page for chordfs put"
diff -r "$root/packaging/manual" "$work/prefix/share/doc/chordfs/manual"
# A build with the system's libraries, such as one with sanitizers, bundles none.
if [[ $(readelf -d "$bin/chordfs-mount") = */lib/chordfs* ]]; then
  [[ $(ldd "$work/prefix/bin/chordfs-mount") = *"=> $work/prefix/bin/../lib/chordfs/libfuse3.so"* ]] ||
    fail "the installed mount does not load the bundled libfuse"
  for licence in rocksdb fuse3 LGPL-2.1; do
    [ -s "$work/prefix/share/doc/chordfs/licenses/$licence.txt" ] || fail "no licence text: $licence"
  done
fi
rm -r "$work"/prefix/share/{man,doc}
(cd "$work/prefix" && find . -path ./lib/chordfs -prune -o '(' -type f -o -type l ')' -print | sort) >"$work/installed"
diff "$work/installed" - <<'END' || fail "other files are installed"
./bin/chordfs
./bin/chordfs-mount
./bin/chordfs-node
./etc/chordfs/node.toml
./lib/systemd/system/chordfs-ageing.service
./lib/systemd/system/chordfs-ageing.timer
./lib/systemd/system/chordfs-mirror.service
./lib/systemd/system/chordfs-node.service
./lib/systemd/system/chordfs-volume-plugin.service
./sbin/mount.chordfs
./sbin/mount.fuse.chordfs
./sbin/umount.fuse.chordfs
./share/bash-completion/completions/chordfs
./share/chordfs/monitoring/alerts.yml
./share/chordfs/monitoring/grafana-dashboard.json
END
if grep 'Installing: ' "$work/log/install" | grep -v "$work/prefix"; then fail "this is outside the prefix"; fi
grep -q "^ExecStart=$work/prefix/bin/chordfs-node --config $work/prefix/etc/chordfs/node.toml$" \
  "$work/prefix/lib/systemd/system/chordfs-node.service" || fail "the unit starts something else"
sed "s#^data = .*#data = \"$work/data/installed\"#; s/^port = .*/port = $port/" -i "$work/prefix/etc/chordfs/node.toml"
export NOTIFY_SOCKET=$work/notify.installed
CHORDFS_TEST=$work python3 "$work/ready.py" "$work/log/node-installed.log" "$work/prefix/bin/chordfs-node" \
  --config "$work/prefix/etc/chordfs/node.toml" || fail "with the installed file: $(cat "$work/log/node-installed.log")"
step "installed below its prefix, it serves with the installed options"

for option in $("$bin/chordfs-node" --help | grep -oP '^  --\K[a-z-]+' | grep -vx 'config\|version'); do
  grep -q "^#\?$option = " "$root/packaging/service/node.toml" || fail "node.toml does not explain $option"
done

# `chordfs setup`, with stand-ins for what systemd and the users of a machine do. Each machine has its own keys.
mkdir "$work/machine"
cat >"$work/machine/runuser" <<'END'
#!/bin/sh
shift 7
exec env "CHORDFS_KEYS=$NODE_KEYS" "$@"
END
cat >"$work/machine/systemctl" <<'END'
#!/bin/sh
[ "$1" = enable ] || exit 3
: >"$NODE_LOG"
CHORDFS_KEYS=$NODE_KEYS chordfs-node --config "$NODE_FILE" >>"$NODE_LOG" 2>&1 &
echo $! >>"$NODES"
until grep -q serving "$NODE_LOG"; do kill -0 $! || exit 1; sleep 0.1; done
END
chmod +x "$work"/machine/*
set_up() {  # set_up NAME PORT ARGUMENT...: on a machine of this name.
  local name=$1 port=$2
  shift 2
  sed "s#^data = .*#data = \"$work/data/$name\"#" "$root/packaging/service/node.toml" >"$work/$name.toml"
  CHORDFS_KEYS=$work/$name.root NODE_KEYS=$work/$name.node NODE_LOG=$work/log/node-$name.log NODE_FILE=$work/$name.toml NODES=$work/nodes \
    CHORDFS_TEST=$work PATH=$work/machine:$bin:$PATH \
    chordfs setup "$@" --port "$port" --config "$work/$name.toml" >"$work/log/setup-$name" 2>&1 || fail "$(cat "$work/log/setup-$name")"
}
if [ "$(id -u)" -eq 0 ]; then
  first=$(free_port)
  set_up first "$first" --listen 127.0.0.1
  token=$(CHORDFS_KEYS=$work/first.root chordfs invite node --via "$first" 2>"$work/log/invite" | cut -d ' ' -f 4) || fail "$(cat "$work/log/invite")"
  second=$(free_port)
  set_up second "$second" "127.0.0.1:$first" "$token"
  nodes=$(CHORDFS_KEYS=$work/second.root chordfs ring --via "$second" --json | python3 "$here/lib/ring_facts.py" nodes)
  [ "$nodes" = 2 ] || fail "a ring of $nodes nodes after two were set up"
  grep -q '^#zone' "$work/second.toml" || fail "what stood in the file is gone"
  step "a machine founds a ring with one command, and another joins with one: $(tail -n 1 "$work/log/setup-second")"
  while read -r pid; do
    kill "$pid"
    wait_until "node $pid ends" 60 gone "$pid"
  done <"$work/nodes"
fi

cpack --config "$bin/../CPackConfig.cmake" -B "$work/package" >"$work/log/package" || fail "$(tail -n 5 "$work/log/package")"
lintian --allow-root --fail-on error "$work"/package/chordfs*.deb >"$work/log/lintian" || fail "$(cat "$work/log/lintian")"
step "the package has no errors"
finish
