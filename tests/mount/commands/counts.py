"""Parts of counts.sh.

    counts.py call CALLS CODE                                      below $top
    counts.py compare CALLS REST BEFORE AFTER WHAT BUDGET…         what one call cost; exit code 1: over the budget

A budget of 0.1+2 is 0.1 a call, and 2 for each 10 ms that all calls took: names that are written behind leave that often.
"""
import errno
import os
import re
import subprocess
import sys

from settings import TIMED

# What a mount spends in each 10 ms however few calls there are, so that a busy machine is not over the budget: the kernel
# asks again for a directory, the mount asks arcs for orphans, and tells them ten times a second which files it has closed.
ANYWAY = (1, 0.3, 0.1, 0.6)
# The nodes' chores come up to a hundred entries at a time, whenever they are due. One for each call is over this budget.
CHORES_MAX = 0.6
# The leader sends an entry to two followers, they answer, and it tells them that it is committed.
MESSAGES_OF_ENTRY = 6


def write(path, flags, then=lambda file: None):
    file = os.open(path, flags | os.O_WRONLY)
    os.write(file, bytes(4096))
    then(file)
    os.close(file)


def read(path):
    file = os.open(path, os.O_RDONLY)
    assert len(os.read(file, 8192)) == 4096
    os.close(file)


def refused(path):
    file = os.open(path, os.O_WRONLY)
    try:
        os.write(file, bytes(4096))
    except OSError as error:
        assert error.errno == errno.EDQUOT
    else:
        raise AssertionError("the write was not refused")
    os.close(file)


def look(path):
    """What `ls -l` asks of each file, but for the label, after which it asks once."""
    os.lstat(path)
    try:
        os.getxattr(path, "system.posix_acl_access")
    except OSError as error:
        assert error.errno == errno.ENODATA


def call(calls, text):
    os.chdir(os.environ["top"])
    code = compile(text, "call", "exec")
    for i in range(int(calls)):
        exec(code, {"os": os, "subprocess": subprocess, "look": look, "read": read, "refused": refused, "write": write, "i": i})


class Counted:
    def __init__(self, text):
        self.text = text

    def sum(self, who, what):
        return sum(int(count) for count in re.findall(rf"^{who} (\d+) {what}$", self.text, re.M))

    def messages(self):
        return self.sum("node", "messages to programs") + 2 * self.sum("node", "requests to programs")

    def milliseconds(self):
        return self.sum("time", "ms")


def compare(calls, rest, before, after, what, *budget):
    # The file has one record after another; each begins with the time.
    resting = [Counted("time" + text) for text in open(rest).read().split("time")[1:]]
    before, after = (Counted(open(path).read()) for path in (before, after))
    at_rest = min((last.messages() - first.messages()) / (last.milliseconds() - first.milliseconds())
                  for first, last in zip(resting, resting[1:]))

    def spent(who, what):
        return after.sum(who, what) - before.sum(who, what)

    elapsed = after.milliseconds() - before.milliseconds()
    messages = after.messages() - before.messages()
    chores = spent("node", "entries for chores")
    totals = [
        spent("mount", "requests of the kernel"),
        spent("mount", "requests to arcs"),
        spent("node", "log entries") / 3 - chores,
        messages - at_rest * elapsed - MESSAGES_OF_ENTRY * chores,
        chores,
    ]
    each = [total / int(calls) for total in totals]
    parts = [(float(one), float(more or 0)) for one, _, more in (text.partition("+") for text in budget)]
    most = [one + max(more, anyway) * elapsed / 10 / int(calls) for (one, more), anyway in zip(parts, ANYWAY)]
    most.append(CHORES_MAX)
    print(f"{what:<24}" + "".join(f"{one:6.2f} /{limit:5.2f}" for one, limit in zip(each, most)))
    return TIMED and any(one > limit for one, limit in zip(each, most))


if __name__ == "__main__":
    work = {"call": call, "compare": compare}[sys.argv[1]]
    sys.exit(work(*sys.argv[2:]))
