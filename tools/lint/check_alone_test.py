#!/usr/bin/env python3
"""This test shows that check_alone.py finds missing includes, although it parses all sources of a target together."""

import contextlib
import io
import json
import os
import re
import unittest
from unittest import mock

import check_alone
from scratch_repository import ScratchRepository

# They compile as one unit, in this order.
SOURCES = {
    "complete": '#include <deque>\n#include "proto/types.h"\nnamespace app { namespace { Type hidden; } Type a = hidden; }',
    "lacks_type": "Type b;",
    "lacks_macro": "int c = MACRO;",
    "lacks_standard_header": "std::deque<int> d;",
    "lacks_definition": "struct Type; int e = sizeof(Type);",
    "uses_private_name": '#include "proto/types.h"\nnamespace app { Type f = hidden; }',
    "complete_too": '#include <deque>\n#include "proto/types.h"\nnamespace app { namespace { std::deque<Type> g; } auto h{g}; }',
    "hides_the_header": '#include "proto/types.h"\n#include "proto/incomplete.h"',
}


class Alone(ScratchRepository):
    def test_each_missing_include_fails(self) -> None:
        self.write("proto/types.h", "#pragma once\nstruct Type {};\n#define MACRO 1\n")
        self.write("proto/incomplete.h", "#pragma once\ninline Type i;\n")
        for name, text in SOURCES.items():
            self.write(f"proto/{name}.cc", text + "\n")
        top = os.getcwd()
        unit = f"{top}/build/app.dir/Unity/unit.cxx"
        self.write(unit, "".join(f'#include "{top}/proto/{name}.cc"\n' for name in SOURCES))
        self.write("build/compile_commands.json", json.dumps([{"file": unit, "command": f"c++ -std=c++23 -I{top}"}]))
        with mock.patch.multiple(check_alone, PRECOMPILED=[], PRECOMPILED_FOR_TESTS=[]), \
                contextlib.redirect_stdout(io.StringIO()) as printed:
            self.assertEqual(1, check_alone.main(f"{top}/build", ["/"]))
        self.assertEqual(
            ["incomplete.h", "lacks_definition.cc", "lacks_macro.cc", "lacks_standard_header.cc", "lacks_type.cc",
             "uses_private_name.cc"], re.findall(r"proto/(\S+) does not compile alone", printed.getvalue()))
        # The complete sources must not be compiled a second time, or the check would be as slow as a build without unity.
        self.assertIn("7 files were compiled alone", printed.getvalue())


if __name__ == "__main__":
    unittest.main()
