#!/usr/bin/env python3
"""This check finds the missing includes that a unity build hides: every source and header must compile alone.

    check_alone.py BUILD [PATH...]      BUILD: this tree, built with unity. PATH: only the targets with sources below it

Most of a source's compile time goes into its headers, so compiling every file alone would take about 40 CPU-minutes.
Instead, a target is first parsed as one unit in which each file is a Clang submodule. Each header is then parsed once,
but a file sees only what it includes itself. The files that this rejects are compiled alone, and only these errors count.
"""

import argparse
import concurrent.futures
import glob
import itertools
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

from compile_flags import flags_of
from history import text_of

# A precompiled header must agree with all its users on this option, which has no effect outside submodules.
COMPILER = ["clang++-22", "-w", "-Xclang", "-fmodules-local-submodule-visibility"]
# Only third-party headers are precompiled. The check cannot tell that a file lacks one of these.
PRECOMPILED = """
    algorithm chrono deque expected filesystem functional map memory optional set span string vector spdlog/spdlog.h
    boost/asio/any_io_executor.hpp boost/asio/awaitable.hpp boost/asio/co_spawn.hpp boost/asio/io_context.hpp
    boost/asio/use_awaitable.hpp google/protobuf/extension_set.h google/protobuf/generated_message_bases.h
    google/protobuf/generated_message_reflection.h google/protobuf/message.h openssl/ssl.h
""".split()
PRECOMPILED_FOR_TESTS = ["gmock/gmock.h"]
# A header that is no submodule must be parsed again by each submodule that includes it.
WITHOUT_PRAGMA_ONCE = "#include <boost/config.hpp>\n#undef BOOST_HAS_PRAGMA_ONCE\n"
# The file of an error, and those that lead to it by an include or an instantiation.
PLACE = r"^(?:In file included from )?(/[^:\n]+):\d+:(?:$|\d+: (?:error|note: in instantiation))"


def sources_of(unit: str) -> list[str]:
    return re.findall(r'^#include "(.*)"', text_of(unit), flags=re.M)


def library_headers(files: set[str]) -> set[str]:
    """Returns the libraries' headers that become submodules too."""
    names = {name for path in files for name in re.findall(r"^#include <((?:boost|fmt|spdlog)/.*)>", text_of(path), flags=re.M)}
    # RocksDB's headers use #pragma once, so they could not be parsed again.
    return {f"/usr/include/{name}" for name in names} | set(glob.glob("/usr/include/rocksdb/*.h"))


class Checker:
    def __init__(self, scratch: str, flags: list[str], files: set[str]) -> None:
        self.scratch, self.flags, self.files = scratch, flags, files
        paths = sorted(files | library_headers(files))
        modules = "".join(f'module m{number} {{ header "{path}" export * }}\n' for number, path in enumerate(paths))
        self.module_map = self.write("map", f"module chordfs {{\n{modules}}}\n")
        for side, headers in (("product", PRECOMPILED), ("tests", PRECOMPILED + PRECOMPILED_FOR_TESTS)):
            header = self.write(side, WITHOUT_PRAGMA_ONCE + "".join(f"#include <{name}>\n" for name in headers))
            # Submodules do not see the macros of a precompiled header, so they get a list of them.
            if errors := (self.run("-fpch-instantiate-templates", "-o", f"{header}.pch", "-xc++-header", header)
                          or self.run("-E", "-dM", "-o", f"{header}.macros", "-xc++", header)):
                sys.exit(errors)

    def write(self, name: str, text: str) -> str:
        pathlib.Path(self.scratch, name).write_text(text, encoding="utf-8")
        return f"{self.scratch}/{name}"

    def run(self, *options: str) -> str:
        """Returns the compiler's errors, or nothing if it has succeeded."""
        done = subprocess.run([*COMPILER, *self.flags, *options], capture_output=True, text=True, errors="replace", check=False)
        return "" if done.returncode == 0 else done.stderr or f"the compiler ended with code {done.returncode}\n"

    def prefix_for(self, path: str) -> str:
        return f"{self.scratch}/{'tests' if os.path.relpath(path).startswith('tests/') else 'product'}"

    def compile_alone(self, path: str) -> str:
        return self.run("-fsyntax-only", "-include-pch", f"{self.prefix_for(path)}.pch", "-xc++", path)

    def suspects_in(self, unit: str) -> set[str]:
        sources = sources_of(unit)
        # Unless an anonymous namespace is first opened outside all submodules, only one of them sees into it.
        names = {name for path in sources for name in re.findall(r"^namespace ([\w:]+) \{", text_of(path), flags=re.M)}
        anonymous = self.write(unit.split("/")[-3], "namespace {}\n" + "".join(
            f"namespace {name} {{ namespace {{}} }}\n" for name in sorted(names)))
        prefix = self.prefix_for(sources[0])
        errors = self.run("-fsyntax-only", "-ferror-limit=0", "-fmodule-name=chordfs", f"-fmodule-map-file={self.module_map}",
                          "-include-pch", f"{prefix}.pch", "-include", f"{prefix}.macros", "-include", anonymous, unit)
        named = self.files.intersection(re.findall(PLACE, errors, flags=re.M))
        # After a missing file or a crash the rest of the unit is unchecked.
        if errors and (not named or re.search("fatal error:|Stack dump", errors)):
            return named.union(sources)
        return named


def main(build: str, below: list[str]) -> int:
    """Checks the tree in the current directory and returns the exit code."""
    entries = json.loads(text_of(f"{build}/compile_commands.json"))
    units = {entry["file"]: sources_of(entry["file"]) for entry in entries if "/Unity/" in entry["file"]}
    chosen = [unit for unit, sources in units.items() if any(path.startswith(tuple(below)) for path in sources)]
    if not chosen:
        sys.exit(f"check_alone: {build} has no unity build of these files")
    headers = [*pathlib.Path(build).rglob("*.pb.h")]
    for top in ("proto", "daemon", "fuse", "tools", "tests"):
        headers += pathlib.Path.cwd().glob(f"{top}/**/*.h")
    files = {*map(str, headers), *itertools.chain(*units.values())}
    jobs = int(os.environ.get("CHORDFS_JOBS") or len(os.sched_getaffinity(0)))
    with tempfile.TemporaryDirectory() as scratch, concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        checker = Checker(scratch, flags_of([entry["command"] for entry in entries]), files)
        suspects = sorted(set(itertools.chain(*pool.map(checker.suspects_in, chosen))))
        failures = {path: errors for path, errors in zip(suspects, pool.map(checker.compile_alone, suspects)) if errors}
    for path, errors in failures.items():
        print(f"{os.path.relpath(path)} does not compile alone:\n{errors}")
    print(f"check_alone: of {sum(len(units[unit]) for unit in chosen)} sources and their headers, {len(suspects)} files "
          f"were compiled alone, and {len(failures)} failed")
    return 1 if failures else 0


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("paths", nargs="*", default=["/"])
    arguments = parser.parse_args()
    directory, *paths = [os.path.abspath(path) for path in [arguments.build, *arguments.paths]]
    os.chdir(pathlib.Path(__file__).resolve().parents[2])
    sys.exit(main(directory, paths))
