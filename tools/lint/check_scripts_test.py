#!/usr/bin/env python3
"""These tests run the real linters with the project's settings, to show that only findings in new files fail."""

import contextlib
import io
import os
import pathlib
import shutil
import unittest
from unittest import mock

import check_scripts
from scratch_repository import ScratchRepository

ROOT = pathlib.Path(__file__).resolve().parents[2]
UNTYPED = "def twice(number):\n    return 2 * number\n"
FINDINGS = [
    ("shellcheck", "tests/run", "#!/bin/sh\nls $1 /some/folder\n", "SC2086"),
    ("flake8", "tests/wide.py", f"TEXT = '{'x' * 122}'\n", "E501"),
    ("mypy", "tools/untyped.py", UNTYPED, "no-untyped-def"),
]


class Scripts(ScratchRepository):
    def setUp(self) -> None:
        super().setUp()
        for settings in (".flake8", ".mypy.ini", ".shellcheckrc"):
            shutil.copy(ROOT / settings, settings)

    def expect(self, linter: str, code: int, pattern: str) -> None:
        with contextlib.redirect_stdout(io.StringIO()) as printed:
            actual = check_scripts.check(linter, "HEAD")
        self.assertEqual(code, actual, printed.getvalue())
        self.assertRegex(printed.getvalue(), pattern)

    def test_finding_fails_in_a_new_file_but_not_in_an_old_or_moved_one(self) -> None:
        self.commit()
        for linter, path, text, finding in FINDINGS:
            with self.subTest(linter):
                self.write(path, text)
                self.expect(linter, 1, f"{path}:.*{finding}")
                self.commit()
                self.expect(linter, 0, "0 files")
                os.rename(path, path.replace("/", "/moved_"))
                self.expect(linter, 0, "0 files")

    def test_line_of_130_characters_passes(self) -> None:
        self.commit()
        self.write("wide.py", f"TEXT = '{'x' * 121}'\n")
        self.expect("flake8", 0, "1 files")

    def test_new_script_may_source_an_old_one_with_findings(self) -> None:
        self.write("tests/lib.sh", "folder=/tmp\nls $1\n")
        self.commit()
        self.write("tests/new.sh", '#!/bin/bash\nsource "$(dirname "$0")/lib.sh"\nls "$folder"\n')
        self.expect("shellcheck", 0, "1 files")

    def test_mypy_ignores_tests_and_old_imports_and_accepts_equal_module_names(self) -> None:
        self.write("tools/old.py", UNTYPED)
        self.commit()
        self.write("tools/new.py", "import old\n\nprint(old.twice(2))\n")
        self.write("packaging/new.py", "print(4)\n")
        self.write("tests/new.py", "def half(value):\n    return value / 2\n")
        self.expect("mypy", 0, "2 files")

    def test_missing_linter_fails_even_without_new_files(self) -> None:
        self.commit()
        with mock.patch.dict(os.environ, PATH=os.getcwd()):
            for linter in check_scripts.OPTIONS:
                self.expect(linter, 1, f"{linter} is not installed")

    def test_missing_history_skips_with_a_reason(self) -> None:
        for linter in check_scripts.OPTIONS:
            self.expect(linter, 77, "^skipped: .*history")


if __name__ == "__main__":
    unittest.main()
