#!/usr/bin/env python3
"""check_awaits.py rejects what GCC 16 was seen to miscompile, and accepts the forms that it gets right."""

import unittest

import check_awaits

WRONG = [
    "co_return done ? ok : co_await erase();",
    "co_await (a ? one() : other());",
    "result = a ? co_await one() : other;",
    "co_await send(file ? file->name() : none);",
    "co_await send(a ? std::pair<A, B>(x) : none);",
    "co_await send({.urgent = a && is_late(now())});",
    "while (a && co_await more()) step();",
    "for (; a || co_await more();) step();",
    "do { step(); } while (a && co_await more());",
    "if (!(a && co_await more())) step();",
    "if (co_await more() && name().empty()) step();",
    "if (a && co_await more() && b()) step();",
    "if (a && co_await more(b ? *c : d)) step();",
    "auto x = a ? co_await one() : b ? two() : three();",
    "auto x = co_await one() ? two() : three();",
    "Result<int> x = a ? co_await one() : other();",
    "CO_TRY(auto x, co_await one(a ? *b : c));",
    "co_await p->send(std::move(p));",
    "CO_TRY_VOID(co_await send({a.b.size(), std::move(a.b)}));",
    "for (const auto& entry : co_await list()) step();",
    "const Facts facts{name, co_await count()};",
    "run([&]() -> awaitable<void> { if (a) { co_return a ? b() : co_await c(); } });",
    "switch (a) { case 1: co_await (b ? one() : other()); }",
]
RIGHT = [
    "if (a() && b() && !co_await more()) step();",
    "if (a) { step(); } else if (b() || co_await more()) step();",
    "const bool x = a() && co_await more();",
    "const auto x = a ? co_await one() : other();",
    "CO_TRY(auto x, a ? co_await one() : co_await other());",
    "CO_TRY_VOID(a ? co_await one() : Result<void>());",
    "co_await send(a ? b.c : 0, name());",
    "a = co_await send({.a = std::move(a), .b = std::move(b.a)}, b.c, [c = std::move(c)] { use(c); });",
    "auto x = a ? std::move(*a) : co_await other();",
    "const Facts facts{co_await name(), count};",
    "auto&& x = co_await one();",
    "co_await each([&] { return a ? one() : other(); });",
    "co_await print(\"a ? b() : c\", '?', 1'000);  // a ? b() : c",
    "if (a ? one() : other()) co_await step();",
    "for (const auto& entry : entries) co_await step(entry);",
]


def lines_with_problems(statement: str) -> list[int]:
    source = f"namespace a {{\nawaitable<void> f(T&& t) {{\n{statement}\n}}\n}}\n"
    return [line for line, _ in check_awaits.problems_in(check_awaits.parse(source))]


class Awaits(unittest.TestCase):
    def test_wrong_forms_are_rejected(self) -> None:
        for statement in WRONG:
            self.assertEqual([3], lines_with_problems(statement), statement)

    def test_right_forms_are_accepted(self) -> None:
        for statement in RIGHT:
            self.assertEqual([], lines_with_problems(statement), statement)


if __name__ == "__main__":
    unittest.main()
