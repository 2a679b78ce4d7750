"""Each host runs a program from the mount, which must keep running and answering. Now and then it is started again."""
import contextlib
import resource
import shutil
import signal
import subprocess

from .workload import Workload

RESTART_SHARE = 0.03


class Program(Workload):
    name = "program"
    roles = ("ask",)

    def populate(self, worker, calls):
        calls.write_file(f"{worker.top}/cat", calls.read_file(shutil.which("cat")))

    def work(self, worker):
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        process = None
        for _ in worker.ticks(1, worker.host):
            with worker.turn("ask") as calls:
                process = process or calls(execute, f"{worker.top}/cat")
                if not echoes(process, calls) or worker.dice.random() < RESTART_SHARE:
                    end(process, calls)
                    process = None
        if process:
            with worker.turn("end") as calls:
                end(process, calls)


def execute(path):
    return subprocess.Popen([path], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)


def echoes(process, calls):
    question, answer = f"{calls.label}\n".encode(), b""
    with contextlib.suppress(BrokenPipeError):
        process.stdin.write(question)
        answer = process.stdout.readline()
    if answer != question:
        calls.anomaly("a running program does not answer", repr(answer))
    return answer == question


def end(process, calls):
    process.communicate()
    if process.returncode < 0:
        calls.anomaly(f"a running program dies of {signal.Signals(-process.returncode).name}", f"process {process.pid}")
    elif process.returncode:
        calls.anomaly("a running program fails", f"with code {process.returncode}")
