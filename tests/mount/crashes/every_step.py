"""Parts of every_step.sh. A step is a system call that changes, closes or syncs something below the program's directory.

    every_step.py record PROGRAM FOLDER                runs it on a disk, notes the files after each step, prints how many
    every_step.py run PROGRAM FOLDER TOP STEP SERVER   runs it in TOP, and freezes the process SERVER after that step
    every_step.py check PROGRAM FOLDER TOP...          TOP-n is as after one of the first n steps, and has what was synced
"""
import hashlib
import io
import json
import os
import pathlib
import random
import re
import shutil
import signal
import sqlite3
import subprocess
import sys
import tarfile

CALLS = ("openat,close,write,pwrite64,ftruncate,fsync,fdatasync,?mkdir,mkdirat,?rename,?renameat,renameat2,?link,linkat,"
         "?symlink,symlinkat,?unlink,unlinkat,?chmod,fchmod,fchmodat,fchown,fchownat,utimensat")
GIT = ["git", "-c", "core.fsync=none", "-c", "maintenance.auto=false", "-c", "user.name=test", "-c", "user.email=test@localhost"]
ENVIRONMENT = {**os.environ, "GIT_AUTHOR_DATE": "1000000000 +0000", "GIT_COMMITTER_DATE": "1000000000 +0000"}
INSERT = "import sqlite3; d = sqlite3.connect('db'); d.execute('insert into t values (zeroblob(5000))'); d.commit()"
# These hold inode numbers or random bytes.
DIFFERS_EACH_TIME = re.compile(r"(index|index\.lock|-journal)$")


def command(program, folder):
    return {"tar": ["tar", "-b", "256", "-xf", f"{folder}/archive"], "git": [*GIT, "commit", "-qam", "second"],
            "sqlite": [sys.executable, "-IS", "-c", INSERT]}[program]


def prepare(program, folder):
    """Makes what the program finds, in FOLDER/before."""
    before = folder / "before"
    before.mkdir(parents=True)
    if program == "tar":
        with tarfile.open(folder / "archive", "w") as tar:
            for name, size in (("a/small", 100), ("a/larger", 10_000), ("b/large", 200_000)):
                info = tarfile.TarInfo(name)
                info.size, info.mode = size, 0o640
                tar.addfile(info, io.BytesIO(random.Random(size).randbytes(size)))
    elif program == "git":
        (before / "file").write_text("first")
        for arguments in (["init", "-q", "--template="], ["add", "file"], ["commit", "-qm", "first"]):
            subprocess.run([*GIT, *arguments], cwd=before, env=ENVIRONMENT, check=True)
        (before / "file").write_text("second")
    else:
        sqlite3.connect(before / "db").execute("create table t (bytes)").connection.close()


def is_step(call, line, top):
    if " = -1 " in line or top not in line:
        return False
    return "O_CREAT" in line if call == "openat" else True


def steps(program, folder, top):
    """Runs the program, and yields the name of each step while the program stands still behind it."""
    shutil.copytree(folder / "before", top)
    directory = os.open(top, os.O_RDONLY)
    os.fsync(directory)
    os.close(directory)
    reading, writing = os.pipe()
    tracer = subprocess.Popen(["strace", "-fy", "-o", f"/dev/fd/{writing}", "-e", f"trace={CALLS}", "-e",
                               f"inject={CALLS}:signal=STOP", *command(program, folder)],
                              cwd=top, env=ENVIRONMENT, pass_fds=[writing], stderr=subprocess.DEVNULL)
    os.close(writing)
    written, step = set(), None
    for line in open(reading, encoding="utf-8"):
        process, text = line.split(maxsplit=1)
        if call := re.match(r"(\w+)\((\d*)", text):
            # A call with a relative path does not name the directory.
            where = text + top if re.match(r'\w+\("[^/]', text) else text
            step = call[1] if is_step(call[1], where, top) else None
            descriptor = call[2]
            if step == "close":
                step = step if descriptor in written else None
                written.discard(descriptor)
            elif step:
                written.add(descriptor)
        elif text.startswith("--- stopped by"):
            try:
                if step:
                    yield step
            except GeneratorExit:
                os.kill(int(process), signal.SIGKILL)
                raise
            os.kill(int(process), signal.SIGCONT)
    assert tracer.wait() == 0, f"{program} has failed"


def files_in(top):
    found = {}
    for path in pathlib.Path(top).rglob("*"):
        name = re.sub(r"tmp_obj_\w+", "tmp_obj", str(path.relative_to(top)))
        contents = b"" if path.is_dir() else path.read_bytes()
        digest = "" if DIFFERS_EACH_TIME.search(name) else hashlib.sha256(contents).hexdigest()[:12]
        found[name] = f"{path.stat().st_mode:o} {len(contents)} {digest}"
    return found


def record(program, folder):
    prepare(program, folder)
    top = f"{folder}/disk"
    history = [("fsync", files_in(folder / "before"))] + [(step, files_in(top)) for step in steps(program, folder, top)]
    (folder / "history").write_text(json.dumps(history))
    print(len(history) - 1)


def run(program, folder, top, last, server):
    history = json.loads((folder / "history").read_text())
    running = steps(program, folder, top)
    for expected, _ in history[1:int(last) + 1]:
        step = next(running)
        assert step == expected, f"{program} calls {step} where it called {expected} on the disk"
    os.kill(int(server), signal.SIGSTOP)
    running.close()


def check(program, folder, *tops):
    history = json.loads((folder / "history").read_text())
    behind = 0
    for top in tops:
        last = int(top.rpartition("-")[2])
        synced = max(i for i in range(last + 1) if history[i][0] in ("fsync", "fdatasync"))
        found = files_in(top)
        differences = sorted(set(found.items()) ^ set(history[last][1].items()))
        assert any(found == files for _, files in history[synced:last + 1]), \
            f"{program}, killed after step {last} ({history[last][0]}), never had these files; beside the last: {differences}"
        behind += bool(differences)
    print(f"{program}: killed after each of {len(tops)} steps; {behind} times the ring had an earlier moment")


if __name__ == "__main__":
    {"record": record, "run": run, "check": check}[sys.argv[1]](sys.argv[2], pathlib.Path(sys.argv[3]), *sys.argv[4:])
