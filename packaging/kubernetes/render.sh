#!/usr/bin/env bash
# Prints the chart as plain manifests. After a change of the chart: packaging/kubernetes/render.sh >packaging/kubernetes/chordfs.yaml
set -euo pipefail
echo "# render.sh makes this file from the chart. Replace RING_NODES, as packaging/manual/kubernetes.md shows."
helm template chordfs "$(dirname "${BASH_SOURCE[0]}")/chart" --namespace kube-system --kube-version 1.34.0 --set via=RING_NODES |
  grep -vE '^(# Source: .*)?$'
