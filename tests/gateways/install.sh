#!/usr/bin/env bash
# Installs Debian's NFS and SMB servers, and rclone and boto3 from conda-forge, into directories that are not in PATH.
# It starts no service.
set -euo pipefail
"$(dirname "${BASH_SOURCE[0]}")/../../packaging/install-build-deps.sh" gateways

# Debian 12's rclone has no `serve s3`.
home=/usr/local/lib/chordfs-tests/s3
[ ! -e $home/installed ] || exit 0
command -v micromamba >/dev/null || { echo "$0: micromamba is missing: install it, and run this again" >&2; exit 1; }
rm -rf $home
micromamba create --yes --quiet --prefix $home --override-channels --channel conda-forge rclone=1.73 boto3
touch $home/installed
