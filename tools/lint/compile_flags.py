"""Turns a build's compile commands into the flags with which Clang's tools can parse any of its files."""

import os
import re
import shlex
import subprocess


def flags_of(commands: list[str]) -> list[str]:
    """Returns the definitions and include paths of all targets together, and where the build's C++ library is."""
    flags = []
    for command in commands:
        words = shlex.split(command.replace("-isystem ", "-isystem"))
        flags += [word for word in words if re.match("-(D|I|isystem|std=|-gcc-install-dir=)", word)]
    # Left to itself, Clang would take the headers of Debian's older GCC.
    if not any(flag.startswith("--gcc-install-dir=") for flag in flags):
        compiler = shlex.split(commands[0])[0]
        libgcc = subprocess.run([compiler, "-print-libgcc-file-name"], capture_output=True, text=True, check=True).stdout
        flags.append(f"--gcc-install-dir={os.path.dirname(libgcc)}")
    return list(dict.fromkeys(flags))
