"""Starts, watches and ends the processes of the torture test's workloads."""
import multiprocessing
import os
import signal

from harness import ENDING_SIGNALS
from ring import Failure, die_with_parent, wait_until
from worker import Worker


class Workers:
    """Each is a process, because fcntl locks belong to processes. The harness itself makes no call on a mount, which may hang."""

    def __init__(self, board, directory, seed):
        self.board, self.directory, self.seed = board, directory, seed
        self.processes = []

    def start(self, workload, function, host, mount_points):
        number = len(self.processes)

        def work():
            os.setsid()
            die_with_parent()
            for signum in ENDING_SIGNALS:
                signal.signal(signum, signal.SIG_DFL)
            tops = [f"{point}/{workload.name}" for point in mount_points]
            with open(f"{self.directory}/{workload.name}.{number}", "w", encoding="utf-8") as log:
                function(Worker(workload.name, number, host, tops, self.board, self.seed, log))
        process = multiprocessing.get_context("fork").Process(target=work, name=f"{workload.name} on host {host}")
        process.start()
        self.processes.append(process)

    def turns(self):
        """How many turns each running worker has made, by its name and number."""
        return {(process.name, number): self.board.turns[number]
                for number, process in enumerate(self.processes) if process.is_alive()}

    def must_not_have_failed(self):
        for process in self.processes:
            if process.exitcode:
                raise Failure(f"the worker {process.name} ended with code {process.exitcode}")

    def wait_for_turns(self, wanted):
        """`wanted` is like the result of `turns`."""
        def behind():
            self.must_not_have_failed()
            return sorted({key[0] for key, count in self.turns().items() if count < wanted[key]})
        try:
            wait_until("workers get on", lambda: not behind())
        except Failure as failure:
            raise Failure(f"{failure}; still waiting for {', '.join(behind())}") from None

    def join(self):
        self.wait_for_turns(dict.fromkeys(self.turns(), float("inf")))
        self.must_not_have_failed()

    def kill(self):
        """One that is in the middle of a call goes when its mount does."""
        for process in self.processes:
            process.kill()
