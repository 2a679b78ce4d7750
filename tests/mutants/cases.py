"""A case is the smallest thing that can fail: one GoogleTest case, one seed of the swarm, or one script."""
import dataclasses
import json
import os
import re
import subprocess
import tempfile
import time

from workspace import BUILD

STAGES = ("unit", "sim", "swarm", "mount")  # The cheapest come first.
STAGE_OF_LABEL = {"unit": "unit", "sim": "sim", "mount": "mount", "csi": "mount"}
SKIPPED, TIMED_OUT = 77, 124
MEMORY_KIB_MAX = 6 << 20  # Of each process.
OUTPUT_BYTES_KEPT = 200_000
# Whatever a case leaves behind ends with its namespaces. The shell stays as their process 1, to reap orphans.
SANDBOX = ["unshare", "--pid", "--kill-child", "--mount-proc", "bash", "-c", f"""
    ulimit -S -c 0 -d {MEMORY_KIB_MAX}
    timeout -k 30 "$@" </dev/null &
    test=$!
    {{ read -r; kill $test; }} <&0 &
    wait $test""", "case"]
# The sandboxes read this pipe. So all cases get SIGTERM when its other end is closed, or this process dies.
_lifeline, _other_end = os.pipe()


def end_all():
    os.close(_other_end)


@dataclasses.dataclass
class Outcome:
    code: int
    reached: frozenset
    seconds: float = 0
    output: bytes = b""

    @property
    def failed(self):
        return self.code not in (0, SKIPPED)


@dataclasses.dataclass
class Case:
    name: str
    stage: str
    command: list
    environment: dict = dataclasses.field(default_factory=dict)
    directory: str = "."

    def run(self, mutants, seconds_max):
        with tempfile.TemporaryDirectory(prefix="mutant.", dir=os.environ.get("CHORDFS_TEST_DIR", "/var/tmp")) as work:
            marks = f"{work}/reached"
            os.mkdir(marks)
            for directory in work, marks:
                os.chmod(directory, 0o1777)  # Some tests run the programs without privileges.
            environment = {**os.environ, **self.environment, "TEST_TMPDIR": work,
                           "CHORDFS_MUTANTS": ",".join(sorted(mutants)), "CHORDFS_MUTANTS_REACHED": marks}
            begun, output = time.monotonic(), b""
            with subprocess.Popen([*SANDBOX, f"{seconds_max:.0f}", *self.command], env=environment, cwd=self.directory,
                                  stdin=_lifeline, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                  start_new_session=True) as process:
                while more := process.stdout.read(OUTPUT_BYTES_KEPT):
                    output = (output + more)[-OUTPUT_BYTES_KEPT:]
            return Outcome(process.returncode, frozenset(os.listdir(marks)), time.monotonic() - begun, output)


def swarm(first, count):
    return [Case(f"swarm seed {seed}", "swarm", [f"{BUILD}/bin/chordfs-sim", "run", "swarm", "--seed", str(seed)])
            for seed in range(first, first + count)]


def googletest_names(command):
    suite = None
    for line in subprocess.check_output([*command, "--gtest_list_tests"], text=True, errors="replace").split("\n"):
        if match := re.match(r"(\S+\.)( |$)", line):
            suite = match[1]
        elif line.startswith("  "):
            yield suite + line.split()[0]


def quick_tier():
    """Returns the cases of the quick tier that run the product."""
    cases = {}
    for test in json.loads(subprocess.check_output(["ctest", "--test-dir", BUILD, "--show-only=json-v1"]))["tests"]:
        properties = {each["name"]: each["value"] for each in test["properties"]}
        labels = properties.get("LABELS", [])
        stage = next((stage for label, stage in STAGE_OF_LABEL.items() if label in labels), None)
        # The stage "swarm" takes the place of swarm_test.
        if not stage or "deep" in labels or re.match(r"swarm_test|mount_docker$", test["name"]):
            continue
        environment = dict(each.split("=", 1) for each in properties.get("ENVIRONMENT", []) if not each.startswith("GTEST_"))
        program, commands = test["command"][0], {}
        if stage == "mount":
            commands = {test["name"]: test["command"]}
        elif program.startswith(os.path.abspath(BUILD)):
            commands = {f"{os.path.basename(program)} {name}": [program, f"--gtest_filter={name}"]
                        for name in googletest_names(test["command"])}
        for name, command in commands.items():
            cases[name] = Case(name, stage, command, environment, properties["WORKING_DIRECTORY"])
    return list(cases.values())
