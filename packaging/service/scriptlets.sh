# The .deb and the .rpm run the same code: packaging/CMakeLists.txt appends one call to a copy of this file for each script.
# shellcheck shell=sh
set -e

has_systemd() { [ -d /run/systemd/system ]; }

add_user() {
  if getent passwd chordfs-node >/dev/null; then
    return 0
  elif command -v useradd >/dev/null; then
    getent group chordfs-node >/dev/null || groupadd --system chordfs-node
    useradd --system --gid chordfs-node --home-dir /var/lib/chordfs-node --no-create-home --shell /usr/sbin/nologin chordfs-node
  else
    systemd-sysusers --inline 'u chordfs-node - - /var/lib/chordfs-node'
  fi
}

# Without this, each machine that mounts would walk the whole ring every night. updatedb has no directory for additions.
exclude_from_updatedb() {
  [ -f /etc/updatedb.conf ] || return 0
  if ! grep -q '^[[:space:]]*PRUNEFS[[:space:]]*=' /etc/updatedb.conf; then
    printf '\nPRUNEFS="fuse.chordfs"\n' >>/etc/updatedb.conf
  elif ! grep -qi '^[[:space:]]*PRUNEFS.*fuse\.chordfs' /etc/updatedb.conf; then
    sed -i --follow-symlinks 's/^\([[:space:]]*PRUNEFS[[:space:]]*=[[:space:]]*"\)/\1fuse.chordfs /' /etc/updatedb.conf
  fi
}

# The argument is empty for a first installation, and not empty for an upgrade.
after_install() {
  if add_user; then
    install -d -o chordfs-node -g chordfs-node -m 700 /var/lib/chordfs-node
  else
    echo "chordfs: the programs work, but chordfs-node.service will need a system user named chordfs-node" >&2
  fi

  exclude_from_updatedb

# Mounts continue with the new program. A mount that cannot do so says why, and keeps the old one.
  if [ -n "$1" ]; then
    findmnt --list --noheadings --output TARGET --types fuse.chordfs | while IFS= read -r point; do
      timeout -s KILL 30 chordfs-mount --replace "$point" || true
    done
  fi

  has_systemd || return 0
  systemctl daemon-reload

  # The plugin holds nothing that running containers need, and a mirror resumes its round.
  systemctl try-restart chordfs-volume-plugin chordfs-mirror || true

  # A running node is restarted only if the ring can do without it for a moment.
  if [ -n "$1" ] && systemctl --quiet is-active chordfs-node; then
    # An election or a replica that is catching up makes the answer no for a moment.
    for pause in 0 1 2 4; do
      sleep "$pause"
      if why=$(runuser -u chordfs-node -- env -i PATH="$PATH" HOME=/var/lib/chordfs-node chordfs can-stop 2>&1); then
        systemctl restart chordfs-node
        return
      fi
    done
    printf '%s\n' "$why" >&2
    echo "chordfs-node runs on with the old program: files could not be reached without it now. Later, when" >&2
    echo "\"chordfs can-stop\" says yes: systemctl restart chordfs-node" >&2
  fi
}

before_removal() {
  if has_systemd; then systemctl --quiet disable --now chordfs-ageing.timer chordfs-mirror chordfs-node chordfs-volume-plugin || true; fi
  if [ -f /etc/updatedb.conf ]; then sed -i --follow-symlinks '/^[[:space:]]*PRUNEFS/s/fuse\.chordfs \{0,1\}//' /etc/updatedb.conf; fi
}

# /var/lib/chordfs-node stays, because it may hold the last copy of somebody's files.
after_removal() {
  [ -e /etc/chordfs/node.toml ] || rm -f /etc/systemd/system/chordfs-node.service.d/disks.conf
  rmdir /etc/systemd/system/chordfs-node.service.d 2>/dev/null || true
  if has_systemd; then systemctl daemon-reload || true; fi
}
