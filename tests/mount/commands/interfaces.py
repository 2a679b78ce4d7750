"""interfaces.py BIN PEER MOUNT [WEB_PORT...] prints a line for each thing that scripts may rely on in these programs."""
import json
import os
import re
import subprocess
import sys
import time
import urllib.request

from settings import HANG_SECONDS

BIN, PEER, MOUNT, *WEB_PORTS = sys.argv[1:]

# They run in this order. A version skips those whose subcommand it lacks, and `snapshot diff` before it had that.
REPORTS = [
    "status", "ring", "doctor", "verify", f"can-stop {PEER}", "replicas", "coding", "disk ls", "repair-rate", "rebalance",
    "invite mount", "keys", "keys --log", "keep-deleted", "quota set /data --size 1G --files 1000", "quota ls", "du /data",
    "snapshot /data first", "snapshot /data --every 1d --keep 2", "snapshot ls", "rm /data/small", "snapshot diff /data first",
    "trash /data", "restore /data/small", "snapshot restore /data first", "snapshot rm /data first", "ls /data",
    "explain /data/large", "locate /data/large", f"files {PEER}", f"fingers {PEER}",
]
HEALTH_REPORTS = "status", "verify", "can-stop"
BACKLOG = re.compile(r'"(bytes_left|repair_bytes|rebalance_bytes|convert_bytes)": ?[1-9]|"seconds_left": ?[0-9]')


def run(program, *arguments):
    return subprocess.run([f"{BIN}/{program}", *arguments], stdout=subprocess.PIPE, text=True, timeout=300)


def print_flags(program, *subcommand):
    text = run(program, *subcommand, "--help").stdout
    for names in re.findall(r"^  (-\S+)", text, re.MULTILINE):
        for name in names.split(","):
            print("flag", program, *subcommand, name)
    return text


def print_fields(path, value):
    """A field that is null or an empty list in a healthy ring has only its name here."""
    print("field", path)
    if isinstance(value, dict):
        for name, inner in value.items():
            print_fields(f"{path}.{name}", inner)
    elif isinstance(value, list):
        for inner in value:
            print_fields(f"{path}[]", inner)
    elif value is not None:
        print("type", path, "number" if type(value) in (int, float) else type(value).__name__)


def run_report(words):
    """A replica may lag just after a write, and some fields have a value only while it catches up. So reports on health
    are repeated until they find the ring healthy and without a backlog."""
    deadline = time.monotonic() + HANG_SECONDS
    while True:
        ended = run("chordfs", *words, "--via", PEER)
        is_settled = ended.returncode == 0 and not BACKLOG.search(ended.stdout)
        if is_settled or words[0] not in HEALTH_REPORTS or time.monotonic() > deadline:
            return ended
        time.sleep(0.2)


def print_reports(helps):
    os.mkdir(f"{MOUNT}/data")
    for name, size in ("small", 10), ("large", 3 << 20):
        with open(f"{MOUNT}/data/{name}", "wb") as file:
            file.write(os.urandom(size))
            os.fsync(file.fileno())
    for report in REPORTS:
        words = report.split()
        text = helps.get(words[0])
        if text is None or words[1:2] == ["diff"] and "diff" not in text:
            continue
        has_json = "--json" in text
        ended = run_report(words + ["--json"] * has_json)
        # The advice of `doctor` depends on the machine.
        if ended.returncode != 0 and words[0] != "doctor":
            sys.exit(f"chordfs {report} ended with {ended.returncode}: {ended.stdout}")
        for line in ended.stdout.splitlines() if has_json else []:
            print_fields(report.replace(PEER, "NODE").replace(" ", "_"), json.loads(line))


def read_metrics():
    """A mount reports to one of the nodes, and only from time to time."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    for _ in range(600):
        text = "".join(opener.open(f"http://127.0.0.1:{port}/metrics", timeout=300).read().decode() for port in WEB_PORTS)
        if "chordfs_mount_call_duration_seconds_count{" in text:
            return text
        os.listdir(MOUNT)
        time.sleep(0.5)
    sys.exit("no node has metrics of the mount")


def print_metrics():
    text = read_metrics()
    for name, kind in re.findall(r"^# TYPE (\S+) (\S+)", text, re.MULTILINE):
        print("metric", name, kind)
    for name, labels in re.findall(r"^(\w+)\{(.*)\}", text, re.MULTILINE):
        for label in re.findall(r'(\w+)="', labels):
            print("label", name, label)


def main():
    print_flags("chordfs-node")
    options = re.search(r"mount\.fuse3\(8\); also (.*)", print_flags("chordfs-mount"))[1]
    for option in re.findall(r"(?:^|, )([a-z-]+)", re.sub(r" \(.*?\)", "", options)):
        print("mount-option", option)
    helps = {}
    for subcommand in re.findall(r"^  ([a-z][a-z-]*)   ", print_flags("chordfs"), re.MULTILINE):
        print("subcommand", subcommand)
        helps[subcommand] = print_flags("chordfs", subcommand)
    print_reports(helps)
    if WEB_PORTS:
        print_metrics()


main()
