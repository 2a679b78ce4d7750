#!/usr/bin/env bash
# What each node shows over HTTP: the figures of `chordfs status`, metrics that Prometheus can read, what mounts do; and
# that odd, slow and many clients disturb nothing.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

web() { python3 "$here/commands/web.py" "$@" 2>"$work/log/web"; }
check() { web "$@" || fail "web.py $*: $(tail -n 1 "$work/log/web")"; }
port_of() { echo $((node_port[$1] + 10000)); }
says() { grep -q "$2" "${node_log[$1]}" || fail "the log of $1 does not say: $2"; }

arcs=  # With few arcs a node might lead none, and the metrics must show some.
start_ring a b c
wait_whole a
same_figures() { whole a && web figures "$(port_of a)" "$work/log/status"; }
# A node may hand an arc over between the two questions.
wait_until "the page says what chordfs status says: $(tail -n 1 "$work/log/web" 2>/dev/null)" 10 same_figures
chordfs class create fast --via "$(peer a)"
# Only one node exports the metrics of the whole ring, and on a busy machine not at the first scrape.
wait_until "the metrics of the alerts and the dashboard exist" 60 \
  web names "$(port_of a),$(port_of b),$(port_of c)" "$root"/packaging/monitoring/*
step "the figures agree"

check odd "$(port_of a)"
check slow "$(port_of b)"
wait_whole b 20
step "odd requests and slow clients"

says a 'status page on http://127.0.0.1:'
node_options=(--web "$(port_of a)")
start_node d a
says d 'the status page and metrics are off: port'
stop_node d
node_options=(--web off)
restart_node d
if grep -q 'status page' "${node_log[d]}"; then fail "--web off shows a page"; fi
stop_node d
step "a port that is taken, and none"

mount_ring m a b c
head -c 300000 /dev/zero >"$(at m)/file"
remount_ring m a b c
cat "$(at m)/file" >/dev/null
head -c 300000 /dev/zero >"$(at m)/file"
wait_until "the mount's work is shown" 20 web mount "$(port_of a)" "$(port_of b)" "$(port_of c)" "$(at m)" 300000
mkdir "$(at m)/limited <b>"
chordfs quota set "$(at m)/limited <b>" --size 1G >/dev/null
step "what the mount did"

# Chromium is expensive to start, so it is only asked once the node counts as down.
same_page() { date >"$(at m)/file" && ! whole a && grep -q '"state":"down"' "$work/log/status" && web page "$(port_of a)" "$work/log/status"; }
restart_node d
leave_node d a
wait_whole a
kill_node c
wait_until "Chromium shows what chordfs status says" 300 same_page
step "a browser shows a node that is down"
finish
