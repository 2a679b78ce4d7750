#!/usr/bin/env python3
"""This check rejects the expressions with co_await that GCC 16 miscompiles.

    check_awaits.py ROOT

GCC moves every temporary and every co_await of such an expression in front of it, even out of an operand of ?:, && or ||
that must not be evaluated. So `co_return done ? ok : co_await erase()` always erases. The temporaries in the range of a
`for` leak if its co_await throws, and so do the members of an aggregate that precede one. And `co_await p->send(std::move(p))`
moves p before it reads p. In each case a statement of its own is the remedy.

These forms are allowed, and tests/proto/base/await_test.cc shows that the compiler gets them right:

    if (a && co_await b)                 also with ||, but not in the condition of a loop
    const bool x = a && co_await b;
    auto x = a ? co_await b : c;         also as the expression of CO_TRY and CO_TRY_VOID
    co_await f(a ? b : 0);               if the operands are only names and literals

If `a` makes a temporary with a destructor, GCC crashes in lower_stmt. That needs no lint, and has the same remedy.
"""

import dataclasses
import pathlib
import re
import sys
from collections.abc import Iterator

from check_includes import files_below

TOKEN = re.compile(r"""//[^\n]*|/\*.*?\*/|R"(\w*)\(.*?\)\1"|"(?:\\.|[^"\\])*"|\d[\w.']*|'(?:\\.|[^'\\])+'"""
                   r"|\w+|&&|\|\||::|->|[=!<>]=|<<|\+\+|--|\S", re.S)
CLOSING = {"(": ")", "[": "]", "{": "}"}
CONDITIONALS = ("?", "&&", "||")
HEADS = ("if", "while", "for", "switch")
# To evaluate these tokens needlessly does no harm: they call nothing and follow no pointer. `<` may open a template's arguments.
HARMLESS = re.compile(r"""(?!co_await$)\w+|\d.*|["'].*|\.|::|[=!<>]=|[>!+?:|-]|&&|\|\|""", re.S)
OPERAND = "GCC miscompiles this ?:, &&, || or std::move beside co_await: use a statement of its own"
RANGE = "GCC miscompiles co_await in the range of a for: give its result a name first"
MEMBER = "GCC leaks the earlier members of this initializer if its co_await is cancelled: give its result a name first"


@dataclasses.dataclass
class Token:
    """A token, or an opening bracket with all that it encloses."""
    text: str
    line: int
    inside: list["Token"] = dataclasses.field(default_factory=list)

    def is_block(self) -> bool:
        return self.text == "{" and any(token.text in (";", *HEADS) or token.is_block() for token in self.inside)


def parse(source: str) -> list[Token]:
    open_brackets = [Token("", 0)]
    line, position = 1, 0
    for match in TOKEN.finditer(source):
        line += source.count("\n", position, match.start())
        position, text = match.start(), match.group()
        if text == CLOSING.get(open_brackets[-1].text):
            open_brackets.pop()
        elif not text.startswith(("//", "/*")):
            open_brackets[-1].inside.append(token := Token(text, line))
            if text in CLOSING:
                open_brackets.append(token)
    return open_brackets[0].inside


def flat(tokens: list[Token]) -> Iterator[Token]:
    """Yields the tokens of an expression, without the bodies of its lambdas."""
    for token in tokens:
        yield token
        if not token.is_block():
            yield from flat(token.inside)


def awaits(tokens: list[Token]) -> bool:
    return any(token.text == "co_await" for token in flat(tokens))


def split(tokens: list[Token], *separators: str) -> list[list[Token]]:
    parts: list[list[Token]] = [[]]
    for token in tokens:
        if token.text in separators:
            parts.append([])
        else:
            parts[-1].append(token)
    return parts


def is_harmless(tokens: list[Token]) -> bool:
    return all(HARMLESS.fullmatch(token.text) or (token.text == "(" and before in ("", "!", ":", *CONDITIONALS)
                                                  and is_harmless(token.inside))
               for before, token in zip(["", *(token.text for token in tokens)], tokens))


def has_conditional_operand(tokens: list[Token]) -> bool:
    """Whether anything but names and literals follows a conditional operator, at any depth."""
    for part in split(tokens, ","):
        # `auto&&` declares a reference.
        first = next((at for at, token in enumerate(part) if token.text in CONDITIONALS and part[at - 1].text != "auto"), None)
        if first is not None and not is_harmless(part[first + 1:]):
            return True
    return any(not token.is_block() and has_conditional_operand(token.inside) for token in tokens)


def text_of(tokens: list[Token]) -> str:
    return " ".join(token.text if token.is_block() or token.text not in CLOSING
                    else f"{token.text} {text_of(token.inside)} {CLOSING[token.text]}" for token in tokens)


def uses_what_it_moves(tokens: list[Token]) -> bool:
    """A name before `=` is assigned, designated or captured, and so is not read."""
    text = text_of(split(tokens, "=")[-1])
    moved = re.findall(r"std :: move \( (?:\* )?(\w+(?: (?:\.|->) \w+)*) \)", text)
    return any(len(re.findall(rf"(?<![.>:] )(?<!\S){re.escape(name)}(?!\S| [=(] )", text)) > 1 for name in moved)


def is_misordered(tokens: list[Token]) -> bool:
    return has_conditional_operand(tokens) or uses_what_it_moves(tokens)


def is_wrong(tokens: list[Token]) -> bool:
    return awaits(tokens) and is_misordered(tokens)


def is_wrong_condition(tokens: list[Token]) -> bool:
    """This is for the condition of an `if`, and for an initializer."""
    operators = {token.text for token in tokens} & {*CONDITIONALS, "="}
    if operators in ({"&&"}, {"||"}):
        *first, last = split(tokens, *operators)
        if not any(map(awaits, first)):
            return is_wrong(last)
    return is_wrong(tokens)


def is_wrong_initializer(tokens: list[Token]) -> bool:
    condition, *branches = split(tokens, "?", ":")
    if len(branches) == 2 and not awaits(condition):
        return awaits(tokens) and any(map(is_misordered, branches))
    return is_wrong_condition(tokens)


def is_wrong_statement(tokens: list[Token]) -> bool:
    if tokens and tokens[0].text == "else":
        tokens = tokens[1:]
    words = [token.text for token in tokens]
    if words == ["CO_TRY_VOID", "("]:
        return is_wrong_initializer(tokens[1].inside)
    if words == ["CO_TRY", "("]:
        return is_wrong_initializer(tokens[1].inside[len(split(tokens[1].inside, ",")[0]) + 1:])
    if re.match(r"(const )?(auto|bool) \w+ = ", " ".join(words)):
        return is_wrong_initializer(tokens[words.index("=") + 1:])
    return is_wrong(tokens)


def problem_in_head(keyword: str, head: Token) -> str | None:
    *before, last = split(head.inside, ";")
    if keyword == "for" and len(before) < 2 and awaits(last):
        return RANGE
    wrong = is_wrong_condition(last) if keyword == "if" else is_wrong(last)
    return OPERAND if wrong or any(map(is_wrong_statement, before)) else None


def problems_in(block: list[Token]) -> Iterator[tuple[int, str]]:
    statement: list[Token] = []
    for token in block:
        if token.text == "(" and statement and statement[-1].text in HEADS:
            if problem := problem_in_head(statement[-1].text, token):
                yield token.line, problem
            statement = []
        elif token.text == ";":
            if is_wrong_statement(statement):
                yield statement[0].line, OPERAND
            statement = []
        elif not token.is_block() or (statement and statement[-1].text not in ("else", "try", "do")):
            statement.append(token)
        else:
            statement = []
        for inner in flat([token]):
            if inner.is_block():
                yield from problems_in(inner.inside)
            elif inner.text == "{" and any(map(awaits, split(inner.inside, ",")[1:])):
                yield inner.line, MEMBER


def main(root: pathlib.Path) -> int:
    paths = [path for path in files_below(root) if path.endswith((".h", ".cc"))]
    found = 0
    for path in paths:
        if "co_await" in (source := (root / path).read_text(encoding="utf-8")):
            for line, problem in problems_in(parse(source)):
                print(f"{path}:{line}: {problem}")
                found += 1
    print(f"check_awaits: {found} problems in {len(paths)} files")
    return 1 if found or not paths else 0


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    sys.exit(main(pathlib.Path(sys.argv[1])))
