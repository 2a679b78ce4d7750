#!/usr/bin/env bash
# The packaged alert rules fire when they should, and only then. Prometheus's own rule tester judges them.
set -euo pipefail
command -v promtool >/dev/null || { echo "skipped: promtool is not installed"; exit 77; }
cd "$(dirname "${BASH_SOURCE[0]}")"
promtool test rules alerts_test.yml
