#!/usr/bin/env python3
"""These tests show how history.py tells new files from old ones, and in which order it lists changes."""

import os
import unittest

import history
from scratch_repository import ScratchRepository

OLD = "".join(f"  old_line_number({number});\n" for number in range(100))
NEW = "".join(f"  new_line_number({number});\n" for number in range(100))


class History(ScratchRepository):
    def test_moved_split_and_changed_files_are_old(self) -> None:
        self.write("old.cc", OLD)
        self.write("changed.cc", OLD)
        self.commit()
        os.rename("old.cc", "moved.cc")
        self.write("changed.cc", NEW)
        self.write("split.cc", "#include <map>\n" + OLD[:600] + NEW[:300])
        self.write("new.cc", NEW + OLD[:600])
        self.write("new.py", NEW)
        self.assertEqual(["new.cc"], history.new_files("HEAD", history.is_cpp))

    def test_tracked_and_untracked_files_count_but_ignored_ones_do_not(self) -> None:
        self.write(".gitignore", "/build/\n")
        self.commit()
        self.write("tracked.py", NEW)
        self.commit()
        self.write("not tracked.py", NEW)
        self.write("build/generated.py", NEW)
        self.assertEqual(["not tracked.py", "tracked.py"], history.new_files("HEAD~", history.is_python))

    def test_first_line_gives_the_language_of_a_file_without_suffix(self) -> None:
        self.write("LICENSE", OLD)
        self.commit()
        self.write(".ci/run", "#!/usr/bin/env bash\n")
        self.write("postinst", "#!/bin/sh -e\n")
        self.write("tool", "#!/usr/bin/env python3\n")
        self.write("notes", "A script begins with\n#!/bin/sh\n")
        self.assertEqual([".ci/run", "postinst"], history.new_files("HEAD", history.is_shell))
        self.assertEqual(["tool"], history.new_files("HEAD", history.is_python))

    def test_boilerplate_does_not_make_a_short_script_old(self) -> None:
        start = '#!/usr/bin/env bash\nset -euo pipefail\nsource "$(dirname "$0")/lib.sh"\n'
        self.write("old.sh", start + OLD)
        self.commit()
        self.write("new.sh", start + "echo something else\n")
        self.assertEqual(["new.sh"], history.new_files("HEAD", history.is_shell))

    def test_latest_change_comes_first(self) -> None:
        for path in ("too_early", "edited", "earlier", "deleted", "later"):
            self.write(path, OLD)
            self.commit()
        os.remove("deleted")
        self.write("edited", NEW)
        os.utime("edited", (1, 1))
        self.write("untracked", NEW)
        self.assertEqual(["untracked", "edited", "later", "earlier"], history.recently_changed(4))

    def test_missing_repository_or_commit_is_an_error(self) -> None:
        self.assertRaises(history.NoHistory, history.new_files, "HEAD", history.is_cpp)
        self.commit()
        self.assertRaises(history.NoHistory, history.new_files, "HEAD~", history.is_cpp)


if __name__ == "__main__":
    unittest.main()
