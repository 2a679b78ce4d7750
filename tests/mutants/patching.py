"""Applies the patches of all mutants together. Each is located in the unpatched text, so neighbours do not disturb it."""
import collections
import dataclasses
import itertools
import re

SWITCH = re.compile(r"\bMUTANT\b")
PREAMBLE = '#include "tests/mutants/switch.h"\n#line 1\n'


class BadPatch(Exception):
    pass


@dataclasses.dataclass(order=True)
class Edit:
    """Replaces the lines [begin, end) of a file."""
    begin: int
    end: int
    mutant: str
    lines: list


def load(folders):
    """Returns the text of each patch by the name of its mutant."""
    patches = {}
    for folder in folders:
        if not (paths := sorted(folder.glob("*.patch"))):
            raise BadPatch(f"{folder} has no file NAME.patch")
        for path in paths:
            if path.stem in patches or not re.fullmatch(r"[a-z0-9_]+", path.stem):
                raise BadPatch(f"{path}: give it a name in snake_case that no other mutant has")
            patches[path.stem] = path.read_text()
    return patches


def promise_of(patch):
    return " ".join(patch.partition("\n\n")[0].split())


def hunks_of(patch):
    """Yields the path, the index of the first line, and the lines with their signs."""
    for path, diff in re.findall(r"(?ms)^\+\+\+ b/(\S+)\n(.*?)(?=^diff |^--- a/|\Z)", patch):
        for number, body in re.findall(r"(?ms)^@@ -(\d+)[^\n]*\n(.*?)(?=^@@ |\Z)", diff):
            yield path, int(number) - 1, [line or " " for line in body.rstrip("\n").split("\n")]


def locate(hunk, near, lines):
    """Returns where the hunk begins, or None. Its context may have changed if the rest is found only once."""
    old = [line for line in hunk if line[0] != "+"]

    def places(signs):
        wanted = [(offset, line[1:]) for offset, line in enumerate(old) if line[0] in signs]
        return [at for at in range(len(lines) - len(old) + 1) if all(lines[at + offset] == text for offset, text in wanted)]
    if exact := places(" -"):
        return min(exact, key=lambda at: abs(at - near))
    loose = places("-")
    return loose[0] if len(loose) == 1 else None


def edits_of(mutant, patch, read):
    hunks = list(hunks_of(patch))
    if patch.startswith(("diff ", "--- ")) or not hunks:
        raise BadPatch(f"{mutant}: write the promise that it breaks, a blank line, and the output of git diff -U1")
    for path, near, hunk in hunks:
        if not path.endswith(".cc") or not any(line[0] == "+" and SWITCH.search(line) for line in hunk):
            raise BadPatch(f"{mutant}: each hunk must change a .cc file, and use MUTANT")
        if (at := locate(hunk, near, read(path).split("\n"))) is None:
            raise BadPatch(f"{mutant}: {path} has changed near line {near + 1}: make the patch again")
        for is_context, run in itertools.groupby(hunk, lambda line: line[0] == " "):
            run = list(run)
            added = [SWITCH.sub(f'MUTANT_IS_ON("{mutant}")', line[1:]) for line in run if line[0] == "+"]
            begin, at = at, at + len(run) - len(added)
            if not is_context:
                yield path, Edit(begin, at, mutant, added)


def apply(patches, read):
    """Returns the new text of each patched file by its path. `read` gives the old text of a path."""
    by_path, problems, texts = collections.defaultdict(list), [], {}
    for mutant, patch in patches.items():
        try:
            for path, edit in edits_of(mutant, patch, read):
                by_path[path].append(edit)
        except BadPatch as problem:
            problems.append(str(problem))
        except FileNotFoundError as error:
            problems.append(f"{mutant}: {error.filename} is gone: make the patch again")
    for path, edits in by_path.items():
        edits.sort()
        problems += [f"{one.mutant} and {other.mutant} both replace {path}:{other.begin + 1}: let one of them add a line instead"
                     for one, other in itertools.pairwise(edits) if other.begin < one.end]
        lines = read(path).split("\n")
        for edit in reversed(edits):
            lines[edit.begin:edit.end] = edit.lines
        texts[path] = PREAMBLE + "\n".join(lines)
    if problems:
        raise BadPatch("\n".join(problems))
    return texts
