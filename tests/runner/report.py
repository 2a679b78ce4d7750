#!/usr/bin/env python3
"""This script sums up a run of tests/run.sh and decides whether it has passed.

    report.py RESULTS_DIR

RESULTS_DIR holds these files:

    phases.tsv        one line for each phase: name, wall seconds, CPU seconds and exit code, separated by tabs
    PHASE.xml         the output of `ctest --output-junit`, for a phase that runs tests
    PHASE.ninja_log   the lines of Ninja's log, for a phase that builds

The last line of the report gives the counts. The exit code is 0 only if something passed and nothing failed. In CI a skip
counts as a failure unless allowed_skips.txt lists it.
"""

import dataclasses
import fnmatch
import os
import pathlib
import re
import sys
from collections.abc import Iterator
from xml.etree import ElementTree

ALLOWED_SKIPS = pathlib.Path(__file__).with_name("allowed_skips.txt")
OUTPUT_LINES = 40
LINE_LENGTH = 1000
SLOWEST_TESTS = 15
SLOWEST_OBJECTS = 10
NO_REASON = "no reason given"

# ctest writes these markers in place of what XML cannot hold.
CTEST_MARKER = re.compile(r"\[NON-(?:UTF-8-BYTE|XML-CHAR)-0x([0-9A-F]{1,4})\]")
CTEST_TRUNCATION = "the test output was removed since it exceeds the threshold"
NOT_XML = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]")
COLOUR = re.compile(r"\[NON-XML-CHAR-0x1B\]\[[0-9;]*m")


@dataclasses.dataclass
class Test:
    name: str
    seconds: float
    status: str  # This is "passed", "failed", "skipped" or "not run".
    output: str


@dataclasses.dataclass
class Failure:
    title: str
    output: str = ""


@dataclasses.dataclass
class Skip:
    name: str
    reason: str


@dataclasses.dataclass
class Phase:
    name: str
    wall: float
    cpu: float
    code: int
    tests: list[Test] = dataclasses.field(default_factory=list)
    failures: list[Failure] = dataclasses.field(default_factory=list)


# ---- Reading the results

def read(path: pathlib.Path) -> str:
    return path.read_text(encoding="utf-8", errors="backslashreplace")


def test_of(case: ElementTree.Element) -> Test:
    status, output = case.get("status"), COLOUR.sub("", case.findtext("system-out", ""))
    skipped = case.find("skipped")
    # ctest also marks a test as skipped if its program is missing, so only the message tells a real skip.
    message = "" if skipped is None else skipped.get("message", "")
    if status == "run":
        status = "passed"
    elif status == "disabled":
        status, output = "skipped", "skipped: the test is disabled in CMake"
    elif message.startswith("SKIP_"):
        status = "skipped"
    elif status == "notrun":
        status, output = "not run", output or message
    else:
        status = "failed"
    return Test(case.get("name", ""), float(case.get("time", "0")), status, output)


def read_tests(phase: Phase, path: pathlib.Path) -> None:
    """This fills in the phase's tests and failures."""
    try:
        if path.exists():
            text = NOT_XML.sub(lambda match: f"[NON-XML-CHAR-0x{ord(match[0]):X}]", read(path))
            phase.tests = [test_of(case) for case in ElementTree.fromstring(text).iter("testcase")]
    except (ElementTree.ParseError, ValueError) as error:
        phase.failures = [Failure(f"phase {phase.name}: {path.name} cannot be read: {error}")]
        return
    phase.failures = [Failure(f"{test.name} ({phase.name})", test.output) for test in phase.tests if test.status == "failed"]
    not_run = [f"{test.name}: {test.output.strip()}" for test in phase.tests if test.status == "not run"]
    if not_run:
        phase.failures.append(Failure(f"phase {phase.name}: {len(not_run)} of its tests did not run", "\n".join(not_run)))
    if phase.code != 0 and not phase.failures:
        phase.failures.append(Failure(f"phase {phase.name}: it ended with code {phase.code}"))


def read_phases(results: pathlib.Path) -> tuple[list[Phase], list[Failure]]:
    """The result holds the phases, and whatever is wrong with the list of them."""
    try:
        lines = read(results / "phases.tsv").splitlines()
    except OSError as error:
        return [], [Failure(str(error))]
    phases, errors = {}, []
    for number, line in enumerate(lines, 1):
        try:
            name, wall, cpu, code = line.split("\t")
            phase = Phase(name, float(wall), float(cpu), int(code))
        except ValueError:
            errors.append(Failure(f"phases.tsv:{number}: expected a name, wall seconds, CPU seconds and an exit code", line))
            continue
        if name in phases:
            errors.append(Failure(f"phases.tsv:{number}: the phase {name} is listed twice, so its first results are lost"))
        read_tests(phase, results / f"{name}.xml")
        phases[name] = phase
    errors += [Failure(f"{path.name} belongs to no phase in phases.tsv")
               for path in sorted(results.glob("*.xml")) if path.stem not in phases]
    return list(phases.values()), errors


def object_times(results: pathlib.Path) -> Iterator[tuple[float, str, str]]:
    """Each item holds the seconds, the phase and the path of an object file or precompiled header."""
    for log in results.glob("*.ninja_log"):
        for start, end, path in re.findall(r"^(\d+)\t(\d+)\t\d+\t(.*\.(?:o|pch|gch))\t", read(log), flags=re.M):
            yield (int(end) - int(start)) / 1000, log.stem, path


# ---- Skips

def googletest_skips(output: str) -> Iterator[Skip]:
    """GoogleTest prints the message of a skip before the case's result, and names the case again in its summary."""
    reasons: dict[str, str] = {}
    message = None
    for line in output.split("\n"):
        if skipped := re.search(r"\[  SKIPPED \] (\S+\.[^\s,]+)", line):
            reasons.setdefault(skipped[1], " ".join(message or []).strip() or NO_REASON)
            message = None
        elif line.endswith(": Skipped"):
            message = []
        elif message is not None:
            message.append(line)
    return (Skip(name, reason) for name, reason in reasons.items())


def skips_of(test: Test) -> Iterator[Skip]:
    if test.status == "skipped":
        reasons = re.findall(r"^skipped: (.+)", test.output, flags=re.M)
        yield Skip(test.name, reasons[-1] if reasons else NO_REASON)
        return
    yield from googletest_skips(test.output)
    # Python's unittest gives the reasons only in its verbose mode, but it always gives the count.
    if summary := re.search(r"^(?:OK|FAILED) \(.*\bskipped=(\d+)", test.output, flags=re.M):
        reasons = re.findall(r" \.\.\. skipped ['\"](.*)['\"]$", test.output, flags=re.M) or [NO_REASON] * int(summary[1])
        yield from (Skip(f"{test.name}:unittest", reason) for reason in reasons)
    if test.status == "passed" and CTEST_TRUNCATION in test.output and "[==========]" in test.output:
        yield Skip(test.name, "ctest cut the output, which may hide skipped cases; raise --test-output-size-passed")


def read_allowed_skips(path: pathlib.Path) -> tuple[dict[str, str], list[Failure]]:
    """The result maps each glob to its reason, and lists the lines that have none."""
    allowed, errors = {}, []
    for number, line in enumerate(read(path).splitlines(), 1):
        match line.split(maxsplit=1):
            case [glob, reason] if not glob.startswith("#"):
                allowed[glob] = reason.strip()
            case [glob] if not glob.startswith("#"):
                errors.append(Failure(f"{path.name}:{number}: {glob} has no reason"))
    return allowed, errors


def in_ci() -> bool:
    return os.environ.get("CI", "").lower() not in ("", "false", "0")


# ---- Printing

def say(line: str) -> None:
    """Tests may print anything, so this escapes every character that could control the reader's terminal."""
    line = CTEST_MARKER.sub(lambda match: ("\\x" if len(match[1]) <= 2 else "\\u") + match[1].lower().zfill(2), line)
    line = line.expandtabs() if len(line) <= LINE_LENGTH else line[:LINE_LENGTH].expandtabs() + " [...]"
    print("".join(letter if letter.isprintable() else letter.encode("unicode_escape").decode() for letter in line))


def section(title: str, lines: list[str]) -> None:
    if lines:
        print()
        for line in [f"==== {title}", *lines]:
            say(line)


def print_failure(failure: Failure) -> None:
    print()
    say(f"==== FAILED: {failure.title}")
    if failure.output:
        # The prefix keeps a test's output from passing for a line of this report.
        for line in failure.output.rstrip("\n").split("\n")[-OUTPUT_LINES:]:
            say(f"  | {line}")


def minutes(seconds: float) -> str:
    return "{:4}:{:02}".format(*divmod(round(seconds), 60))


def phase_table(phases: list[Phase]) -> list[str]:
    width = max((len(phase.name) for phase in phases), default=0)
    rows = [f"{phase.name:{width}} {minutes(phase.wall)} {minutes(phase.cpu)}  {'FAILED' if phase.failures else 'ok'}"
            for phase in phases]
    return [f"{'':{width}}    wall     CPU  result", *rows] if rows else []


def slowest(times: Iterator[tuple[float, str, str]], count: int) -> list[str]:
    return [f"{seconds:7.1f} s  {name} ({phase})" for seconds, phase, name in sorted(times, reverse=True)[:count]]


def report(results: pathlib.Path, allowed_skips: pathlib.Path) -> int:
    """This prints the report and returns the exit code."""
    phases, errors = read_phases(results)
    allowed, list_errors = read_allowed_skips(allowed_skips)
    skipped, skip_lines = 0, []
    for phase in phases:
        for skip in (skip for test in phase.tests for skip in skips_of(test)):
            line = f"{skip.name} ({phase.name}): {skip.reason}"
            excuse = next((reason for glob, reason in allowed.items() if fnmatch.fnmatchcase(skip.name, glob)), None)
            skip_lines.append(f"{line} [allowed: {excuse}]" if excuse else line)
            if excuse or not in_ci():
                skipped += 1
            else:
                phase.failures.append(Failure(f"{skip.name} ({phase.name}) was skipped in CI, "
                                              f"and {allowed_skips.name} does not list it", skip.reason))
    failures = [failure for phase in phases for failure in phase.failures] + errors + list_errors
    passed = sum(test.status == "passed" for phase in phases for test in phase.tests)

    for failure in failures:
        print_failure(failure)
    section("Phases (minutes:seconds)", phase_table(phases))
    test_times = ((test.seconds, phase.name, test.name) for phase in phases for test in phase.tests)
    section("Slowest tests", slowest(test_times, SLOWEST_TESTS))
    section("Slowest objects", slowest(object_times(results), SLOWEST_OBJECTS))
    section("Skipped", skip_lines)
    print(f"\n{passed} passed, {len(failures)} failed" + (f", {skipped} skipped" if skipped else ""))
    return 0 if passed and not failures else 1


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    sys.stdout.reconfigure(errors="backslashreplace")
    sys.exit(report(pathlib.Path(sys.argv[1]), ALLOWED_SKIPS))
