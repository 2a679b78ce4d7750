"""Parts of web.sh: what a node shows over HTTP.

    web.py figures PORT STATUS     /metrics and /status.json beside what `chordfs status --json` said (a file)
    web.py page PORT STATUS        the same of the page, as Chromium shows it
    web.py names PORT FILE…        all metrics that these files name are there
    web.py mount PORT… NAME BYTES  some node tells that programs have read and written so much on this mount
    web.py odd PORT                odd requests are refused, and at once
    web.py slow PORT               many slow clients, and one that gets its answer at once
"""
import html
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time

from settings import time_limit

LINE = re.compile(r'^([a-z_]+)(?:\{((?:[a-z]+="(?:[^"\\\n]|\\.)*",?)*)\})? (\S+)$')


def ask(port, request, host="localhost"):
    """The whole answer, and how long it took."""
    begun = time.monotonic()
    with socket.create_connection(("127.0.0.1", port), timeout=time_limit(30)) as connection:
        connection.sendall(request if isinstance(request, bytes) else f"{request} HTTP/1.1\r\nHost: {host}\r\n\r\n".encode())
        answer = b""
        while part := connection.recv(65536):
            answer += part
    return answer.decode(), time.monotonic() - begun


def get(port, path):
    head, body = ask(port, f"GET {path}")[0].split("\r\n\r\n", 1)
    assert head.startswith("HTTP/1.1 200 "), head
    return body


def metrics(port):
    """By name: a list of (labels, value). Every line is what Prometheus reads."""
    found, types = {}, {}
    for line in get(port, "/metrics").splitlines():
        if line.startswith("# TYPE "):
            _, _, name, kind = line.split(" ")
            assert name not in types, f"{name} stands there twice"
            types[name] = kind
        elif not line.startswith("# HELP "):
            match = LINE.match(line)
            assert match, f"not a line of Prometheus: {line}"
            name, labels, value = match.groups()
            found.setdefault(name, []).append((dict(re.findall(r'([a-z]+)="((?:[^"\\]|\\.)*)"', labels or "")), float(value)))
    return found, types


def figures(port, status):
    said, shown = json.load(open(status, encoding="utf-8")), json.loads(get(port, "/status.json"))
    for name, value in said.items():
        if name != "nodes":
            assert shown[name] == value, f"{name}: {shown[name]}, not {value}"
    for one, other in zip(said["nodes"], shown["nodes"], strict=True):
        assert one | {"silent_for": 0} == other | {"silent_for": 0}, f"{other}, not {one}"
    assert len(shown["circle"]) == said["arcs"]
    found, _ = metrics(port)
    led = {labels["copies"]: value for labels, value in found["chordfs_led_arcs"]}
    assert led["majority"] == led["no_majority"] == 0 < led["all"] <= said["arcs_all"], led
    held = sum(value for _, value in found["chordfs_arcs"])
    assert held == said["arcs"], f"{held} arcs here, of {said['arcs']}"
    assert found["chordfs_nodes_lost"][0][1] == 0 and found["chordfs_memory_bytes"][0][1] >= 0
    assert found["chordfs_log_sync_duration_seconds_count"][0][1] > 0


def names(ports, *files):
    types = {name for port in ports.split(",") for name in metrics(int(port))[1]}
    wanted = {name for file in files for name in re.findall(r"\bchordfs_[a-z_]+", open(file, encoding="utf-8").read())}
    missing = {name for name in wanted if re.sub("_(bucket|sum|count)$", "", name) not in types}
    assert wanted and not missing, f"no such metrics: {missing}"


def mount(*arguments):
    *ports, name, size = arguments
    for port in ports:
        found, _ = metrics(int(port))
        sums = [sum(value for labels, value in found.get(f"chordfs_mount_{what}_bytes_total", []) if labels["mount"].endswith(name))
                for what in ("read", "written")]
        if min(sums) >= int(size):
            return
    sys.exit(1)


def odd(port):
    for request, host, status in [
            ("GET /", "evil.example", 421), ("GET /", "", 421), ("POST /", "localhost", 405), ("GET /../../etc/passwd", "localhost", 404),
            (b"\0" * 20000, "", 400), (b"GET / HTTP/1.1\r\n" + b"a: b\r\n" * 5000, "", 400), ("HEAD /", "127.0.0.1", 200)]:
        answer, took = ask(port, request, host)
        assert answer.startswith(f"HTTP/1.1 {status} "), f"{request[:30]} {host}: {answer[:60]}"
        assert took < time_limit(5), f"{request[:30]}: {took:.1f} s"


def slow(port):
    clients = [socket.create_connection(("127.0.0.1", port)) for _ in range(300)]
    for client in clients[::2]:
        try:
            client.sendall(b"GET /status.json HTTP/1.1\r\nHo")
        except OSError:
            pass  # The node has closed it: too many.
    _, took = ask(port, "GET /metrics")
    assert took < time_limit(5), f"{took:.1f} s"


def page(port, path):
    status = json.load(open(path))
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        shown = subprocess.run(
            ["chromium", "--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
             "--disable-component-update", "--disable-sync", "--no-proxy-server", f"--user-data-dir={profile}",
             "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", *(["--no-sandbox"] if os.geteuid() == 0 else []),
             "--virtual-time-budget=1000", "--dump-dom", f"http://127.0.0.1:{port}/"],
            capture_output=True, encoding="utf-8", check=True, timeout=time_limit(120)).stdout
    text = html.unescape(" ".join(re.sub(r"<(script|style)>.*?</\1>|<[^>]*>", " ", shown, flags=re.S).split()))
    assert "<rect" in shown and "<meter" in shown, "the page has no charts or no fill bars"
    states = [node["state"] for node in status["nodes"]]
    assert states.count("down") == 1, states
    for words in ("1 node down; every arc has a majority", "for files with 3 replicas", "written: up to", "/limited <b>",
                  "of 1.0 GiB", status["nodes"][0]["host"], f"{len(states)} nodes, {states.count('up')} up",
                  "{arcs_all} of {arcs} arcs fully replicated, with {copies_wanted} replicas".format(**status),
                  *("{endpoint} {state}".format(**node) for node in status["nodes"])):
        assert words in text, f"the page does not say: {words}"


if __name__ == "__main__":
    name, *rest = sys.argv[1:]
    if name in ("odd", "slow", "figures"):
        rest[0] = int(rest[0])
    globals()[name](*rest)
