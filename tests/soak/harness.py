"""What the soak and the torture test share: options, directories, signals, the exit code, and cleaning up."""
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time

from ring import Failure

ENDING_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
here = os.path.dirname(os.path.abspath(__file__))


def add_options(parser):
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1 << 32))
    parser.add_argument("--bin", type=os.path.abspath,
                        default=os.environ.get("CHORDFS_BIN", os.path.join(here, "../../build-test/bin")))
    parser.add_argument("--directory", help="for data and logs; made, and removed at the end (default: below /var/tmp)")
    parser.add_argument("--node-options", default=os.environ.get("CHORDFS_NODE_OPTIONS", ""),
                        help="more arguments of every chordfs-node, for example how soon a dead node is replaced")
    parser.add_argument("--keep", action="store_true", help="keep the files after a failure")
    parser.add_argument("--verbose", action="store_true", help="say every fault")


class Harness:
    """One run. A subclass has `run`, `report`, which is also called after a failure, and `kill_load`."""

    def __init__(self, options):
        self.options = options
        self.started = time.monotonic()
        self.problems = []
        self.network = self.ring = None
        if options.directory:
            os.makedirs(options.directory)
            self.directory = os.path.abspath(options.directory)
        else:
            self.directory = tempfile.mkdtemp(prefix="chordfs-soak.", dir="/var/tmp")  # A disk: what nodes will have.
        # Memory of this machine, not of the ring.
        self.outside = tempfile.mkdtemp(prefix="chordfs-soak.", dir="/dev/shm" if os.path.isdir("/dev/shm") else None)

    def say(self, text, detail=False):
        if not detail or self.options.verbose:
            print(f"{time.monotonic() - self.started:6.1f} s  {text}", flush=True)

    def problem(self, text):
        self.problems.append(text)
        self.say(f"FAILED: {text}")

    def clean_up(self):
        for signum in ENDING_SIGNALS:
            signal.signal(signum, signal.SIG_IGN)
        for what in (self.kill_load, self.ring and self.ring.tear_down, self.network and self.network.close):
            try:
                if what:
                    what()
            except Exception as e:  # The others must still go.
                print(f"cleaning up: {type(e).__name__}: {e}", file=sys.stderr)
        if self.problems and self.options.keep:
            print(f"kept: {self.directory} {self.outside}")
            return
        shutil.rmtree(self.directory, ignore_errors=True)
        shutil.rmtree(self.outside, ignore_errors=True)

    def show_logs(self):
        for name in sorted(os.listdir(f"{self.directory}/log"))[-40:] if self.ring else []:
            print(f"---- {name}, its last lines", file=sys.stderr, flush=True)
            subprocess.run(["tail", "-n", "12", f"{self.directory}/log/{name}"], stdout=sys.stderr)


def enter_private_mounts(seed):
    """Starts again in a mount namespace of its own: a copy of our mounts in somebody else's would keep them from ending."""
    command = ["unshare", "--mount", "--propagation", "private"]
    if "CHORDFS_SOAK_INSIDE" in os.environ:
        return
    if not shutil.which("unshare") or subprocess.run([*command, "true"], capture_output=True).returncode:
        return  # Not as root: the ordinary namespace does, while nobody copies it.
    os.environ["CHORDFS_SOAK_INSIDE"] = "yes"
    os.execvp("unshare", [*command, sys.executable, *sys.argv, "--seed", str(seed)])


def interrupted(signum, _):
    raise Failure(f"interrupted by signal {signum}")


def main(harness_class, options):
    enter_private_mounts(options.seed)
    for program in ("chordfs-node", "chordfs-mount", "chordfs"):
        if not os.access(f"{options.bin}/{program}", os.X_OK):
            sys.exit(f"{options.bin}/{program} is missing: build first, or set CHORDFS_BIN")
    for signum in ENDING_SIGNALS:
        signal.signal(signum, interrupted)
    harness = harness_class(options)
    try:
        try:
            harness.run()
        except Failure as e:
            harness.problem(str(e))
        except Exception as e:  # A fault of the test's own is no proof of anything: not 0 either.
            harness.problem(f"{type(e).__name__}: {e}")
            raise
        finally:
            harness.report()
            if harness.problems:
                harness.show_logs()
    finally:
        harness.clean_up()
    sys.exit(1 if harness.problems else 0)
