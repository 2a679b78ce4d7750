#!/usr/bin/env bash
# Installs Kubernetes, Helm and Nomad from conda-forge into a directory that is not in PATH, and Debian's container runtimes.
# It starts no service. Nomad's licence is the BUSL, so it is only ever a client in a test.
set -euo pipefail
"$(dirname "${BASH_SOURCE[0]}")/../../packaging/install-build-deps.sh" docker

home=/usr/local/lib/chordfs-tests/kubernetes
[ ! -e $home/installed ] || exit 0
command -v micromamba >/dev/null || { echo "$0: micromamba is missing: install it, and run this again" >&2; exit 1; }
rm -rf $home
micromamba create --yes --quiet --prefix $home --override-channels --channel conda-forge \
  kubernetes-server=1.34 kubernetes-node=1.34 kubernetes-client=1.34 etcd kubernetes-helm nomad
touch $home/installed
