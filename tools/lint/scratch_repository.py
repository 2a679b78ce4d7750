"""The self tests of the lints use this fixture, because the lints depend on git's history."""

import contextlib
import os
import pathlib
import subprocess
import tempfile
import unittest
from unittest import mock


class ScratchRepository(unittest.TestCase):
    """Each test runs in an empty temporary directory, which the first commit turns into a repository."""

    def setUp(self) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory())
        self.enterContext(contextlib.chdir(folder))
        # Git must not reach the real repository or the user's settings, even if a hook has started the tests.
        environment = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
        environment.update(GIT_CEILING_DIRECTORIES=os.path.dirname(folder), GIT_CONFIG_GLOBAL=os.devnull)
        self.enterContext(mock.patch.dict(os.environ, environment, clear=True))

    def write(self, path: str, text: str) -> None:
        pathlib.Path(path).parent.mkdir(parents=True, exist_ok=True)
        pathlib.Path(path).write_text(text, encoding="utf-8")

    def commit(self) -> None:
        for command in (["init"], ["add", "."], ["commit", "--allow-empty", "-m", "Change files"]):
            subprocess.run(["git", "-c", "user.name=Test", "-c", "user.email=test@example.org", *command],
                           check=True, capture_output=True)
