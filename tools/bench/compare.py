"""The command behind run.sh: round by round, each target in a world of its own; then the table."""

import json
import os
import pathlib
import platform
import shutil
import signal
import sys
import tempfile
import time

import options
import report
import slow_sync
from rows import BY_NAME
from targets import TARGETS
from world import World

# Far longer than anything that is timed takes. What has not answered by then hangs.
_PATIENCE_SECONDS = 600
_PACKAGES = {"unshare": "util-linux", "mount": "mount", "nsenter": "util-linux", "ip": "iproute2", "git": "git", "tar": "tar",
             "cmp": "diffutils", "rsync": "rsync"}
_DELAYS = ("round_trip", "node_round_trip", "sync_delay", "flush_time")


def say(text):
    print(text, file=sys.stderr, flush=True)


def obstacle(chosen):
    """Why nothing can be measured here, and what to do; None if it can."""
    if os.geteuid() != 0:
        return "needs root, for mounts and networks of its own: sudo tools/bench/run.sh"
    missing = [program for program in _PACKAGES if not shutil.which(program)]
    if missing:
        return f"{', '.join(missing)} missing: apt-get install {' '.join(_PACKAGES[program] for program in missing)}"
    if not os.path.exists("/dev/fuse"):
        return "there is no /dev/fuse here: modprobe fuse, or let this container have it"
    if (chosen.round_trip or chosen.node_round_trip) and not os.path.exists("/dev/net/tun"):
        return "a round trip needs /dev/net/tun: modprobe tun, or let this container have it"
    if (chosen.sync_delay or chosen.flush_time) and not shutil.which(slow_sync.COMPILER):
        return "--sync-delay and --flush-time need a C compiler: apt-get install gcc"
    if not os.path.isdir(chosen.dir):
        return f"--dir {chosen.dir}: there is no such directory"
    if chosen.json:
        try:
            with open(chosen.json, "a", encoding="utf-8"):
                pass
        except OSError as error:
            return f"--json {chosen.json}: {error.strerror}"
    needed, free = 2 + 10 * chosen.scale, shutil.disk_usage(chosen.dir).free / 1e9
    if free < needed:
        return f"{chosen.dir} has {free:.0f} GB free, {needed:.0f} are needed: choose another place with --dir, or a lower --scale"
    return None


def installed(names):
    found = []
    for name in names:
        missing = TARGETS[name].missing()
        if missing:
            say(f"{TARGETS[name].title} is left out, {', '.join(missing)} missing: {TARGETS[name].remedy}")
        else:
            found.append(name)
    return found


class Comparison:
    """All that was measured so far, and how to measure more."""

    def __init__(self, chosen, scratch):
        self._chosen, self._scratch = chosen, scratch
        self.figures, self.failures, self.versions = [], [], {}

    def measure(self, target):
        """One round of one target, with new servers on empty disks, and again new ones for what is left after a failure."""
        works = list(dict.fromkeys(BY_NAME[row].work for row in self._chosen.rows))
        while works:
            folder = pathlib.Path(tempfile.mkdtemp(prefix=f"{target}-", dir=self._scratch))
            done, why = self._session(target, works, folder)
            if not self._chosen.keep:
                shutil.rmtree(folder)
            if why:
                failed = works[len(done)] if done is not None else "start"
                self.failures.append({"target": target, "work": failed, "why": why})
                say(f"{TARGETS[target].title} failed ({failed}): {report.printable(why)}")
            if done is None:
                return False
            works = works[len(done) + 1:]
        return True

    def _session(self, target, works, folder):
        """Returns which works are done (None: the target did not even start) and, if some are left, why."""
        done, totals = None, {}
        delays = {name: getattr(self._chosen, name) / 1000 for name in _DELAYS}
        order = {"target": target, "works": works, "rows": self._chosen.rows, "scale": self._chosen.scale, **delays}
        with World(folder, order) as world:
            try:
                for message in world.messages(_PATIENCE_SECONDS):
                    if "version" in message:
                        done = []
                        self.versions[target] = message["version"]
                    elif "done" in message:
                        done.append(message["done"])
                    elif "error" in message:
                        return done, message["error"]
                    elif message["row"] in self._chosen.rows:
                        totals[message["row"]] = message  # It includes the row's earlier passes.
            except TimeoutError as error:
                return done, str(error)
            finally:
                for message in totals.values():
                    self._add(target, **message)
        return done, None if done == works else f"it ended too early: {world.last_words()}"

    def _add(self, target, row, count, seconds, cpu, disturbed, least_share, wrong, counters):
        # The kernel counts CPU time in hundredths of a second: 0 means that too little was used to be measured.
        self.figures.append(report.Figure(target, row, BY_NAME[row].value(count, seconds), cpu / count if cpu else None,
                                          disturbed, least_share, wrong,
                                          {name: value / count for name, value in counters.items()}))
        if wrong and target.startswith("chordfs"):
            self.failures.append({"target": target, "work": BY_NAME[row].work, "why": wrong})


def machine(chosen):
    return {"started": time.strftime("%Y-%m-%d %H:%M"), "kernel": platform.release(), "cores": os.cpu_count(),
            "rounds": chosen.rounds, "scale": chosen.scale, **{f"{name}_ms": getattr(chosen, name) for name in _DELAYS}}


def compare(chosen, comparison, names):
    """Round by round, and not target by target: if the machine grows slower meanwhile, it does so for all of them."""
    for number in range(chosen.rounds):
        for name in list(names):
            start = time.monotonic()
            if not comparison.measure(name):
                names.remove(name)
            say(f"round {number + 1} of {chosen.rounds}: {TARGETS[name].title}, {time.monotonic() - start:.0f} s")


def stop(*_):
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)  # A second Ctrl-C must not interrupt the clearing away.
    raise KeyboardInterrupt


def main():
    chosen = options.parse(sys.argv[1:])
    sys.stdout.reconfigure(encoding="utf-8")  # The table goes into a page, whatever encoding this terminal has.
    why = obstacle(chosen)
    if why:
        sys.exit(f"bench: {why}")
    names = installed(chosen.only)
    if not names:
        sys.exit("bench: nothing is left to measure")
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, stop)
    facts, code = machine(chosen), 0
    scratch = tempfile.mkdtemp(prefix="chordfs-bench-", dir=chosen.dir)
    comparison = Comparison(chosen, scratch)
    try:
        compare(chosen, comparison, names)
    except KeyboardInterrupt:
        say("stopped; what was measured until then:" if comparison.figures else "stopped before anything was measured")
        code = 130
    finally:
        if chosen.keep:
            say(f"kept: {scratch}")
        else:
            shutil.rmtree(scratch)
    if comparison.figures:
        print(report.markdown(comparison.figures, {name: TARGETS[name].title for name in comparison.versions}))
    if chosen.json:
        result = report.as_json(comparison.figures, comparison.failures, facts, comparison.versions)
        pathlib.Path(chosen.json).write_text(json.dumps(result, indent=1, ensure_ascii=False) + "\n", encoding="utf-8")
    sys.exit(code or bool(comparison.failures))


if __name__ == "__main__":
    main()
