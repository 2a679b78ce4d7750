"""Starting programs, and waiting for them."""

import multiprocessing
import os
import select
import subprocess
import tempfile
import time


def run(*command, seconds=500, **options):
    """Runs a program to its end and returns what it printed. RuntimeError, with that, if it fails."""
    # Into a file: a daemon that the program leaves behind would keep a pipe open.
    with tempfile.TemporaryFile() as output:
        with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT, **options) as program:
            try:
                # Not Popen.wait(seconds): it looks only every 50 ms, and times would be rounded up to that.
                with open(os.pidfd_open(program.pid), "rb", buffering=0) as end:
                    if not select.select([end], [], [], seconds)[0]:
                        raise subprocess.TimeoutExpired(command, seconds)
            finally:
                program.kill()
        code = program.returncode
        output.seek(0)
        text = output.read().decode(errors="replace").strip()
    if code:
        raise RuntimeError(f"{' '.join(map(str, command))}: code {code}: {text[-500:]}")
    return text


def start(log, *command):
    """Starts a server that stays in the foreground."""
    with open(log, "wb") as output:
        return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT)


def succeeds(*command):
    try:
        run(*command, seconds=20)
    except (RuntimeError, subprocess.TimeoutExpired):
        return False
    return True


def wait_until(what, condition, seconds=60):
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            raise RuntimeError(f"gave up waiting after {seconds} s: {what}")
        time.sleep(0.1)


def at_once(count, function):
    """What function(i) returns for each i below `count`, each in a process of its own, all at the same time."""
    fork = multiprocessing.get_context("fork")
    children = []
    for i in range(count):
        receiver, sender = fork.Pipe(duplex=False)
        child = fork.Process(target=lambda i=i, sender=sender: sender.send(function(i)))
        child.start()
        sender.close()  # Else a child that fails would leave the receiver waiting.
        children.append((child, receiver))
    results = []
    for child, receiver in children:
        try:
            results.append(receiver.recv())
        except EOFError:
            raise RuntimeError("a process that measured has failed") from None
        child.join()
    return results
