"""Parse shell scripts: lists, pipelines, redirections, loops and conditions.

Words keep their quotes and expansions, which ``expansion`` resolves when a command runs. Functions,
``case`` and here-documents are syntax errors.
"""

import re
from dataclasses import dataclass, replace

_OPERATORS = ("&&", "||", ";;", ">>", ">&", "<&", ";", "&", "|", "\n", "(", ")", "<", ">")
_ENDS_WORD = " \t\n;&|<>()"
_NUMBERED = re.compile(r"\d+(?=[<>])")
_RESERVED = {"if", "then", "elif", "else", "fi", "while", "until", "for", "do", "done", "{", "}"}
_REDIRECTIONS = {">", ">>", ">&", "<", "<&"}


class ScriptSyntaxError(Exception):
    """The script can't be parsed."""


@dataclass(frozen=True, slots=True)
class Redirection:
    """A redirection of a file descriptor, such as ``2>&1``."""

    fd: int
    operator: str
    target: str


@dataclass(frozen=True, slots=True)
class Command:
    """A program with its arguments. Leading ``NAME=VALUE`` words are assignments."""

    words: tuple[str, ...]
    redirections: tuple[Redirection, ...]


@dataclass(frozen=True, slots=True)
class Group:
    """Commands in parentheses or braces."""

    body: Steps
    redirections: tuple[Redirection, ...]


@dataclass(frozen=True, slots=True)
class Loop:
    """``while`` and ``until``."""

    condition: Steps
    body: Steps
    ends_with: bool
    """Whether the loop ends when its condition is true."""
    redirections: tuple[Redirection, ...]


@dataclass(frozen=True, slots=True)
class Each:
    """``for NAME in WORDS``."""

    name: str
    words: tuple[str, ...]
    body: Steps
    redirections: tuple[Redirection, ...]


@dataclass(frozen=True, slots=True)
class Branches:
    """``if``: pairs of a condition and its commands. ``else`` has an empty condition."""

    pairs: tuple[tuple[Steps, Steps], ...]
    redirections: tuple[Redirection, ...]


Part = Command | Group | Loop | Each | Branches


@dataclass(frozen=True, slots=True)
class Pipeline:
    """Commands connected by pipes. ``after`` is the operator before the first one."""

    after: str
    negated: bool
    parts: tuple[Part, ...]
    is_background: bool = False


Steps = tuple[Pipeline, ...]


def parse(text: str) -> Steps:
    """Return a script's pipelines in their order.

    Raises:
        ScriptSyntaxError: the script is incomplete, or its syntax is not simulated.
    """
    parser = _Parser(_tokens(text))
    steps = parser.steps()
    parser.expect_end()
    return steps


@dataclass(frozen=True, slots=True)
class _Token:
    text: str
    is_operator: bool = False


def _tokens(text: str) -> list[_Token]:
    found: list[_Token] = []
    at = 0
    while at < len(text):
        if text[at] in " \t":
            at += 1
        elif text.startswith("\\\n", at):
            at += 2
        elif text[at] == "#":
            end = text.find("\n", at)
            at = end if end >= 0 else len(text)
        elif number := _NUMBERED.match(text, at):
            found.append(_Token(number[0], is_operator=True))
            at = number.end()
        elif operator := next((one for one in _OPERATORS if text.startswith(one, at)), ""):
            found.append(_Token(operator, is_operator=True))
            at += len(operator)
        else:
            end = word_end(text, at)
            found.append(_Token(text[at:end]))
            at = end
    return found


def word_end(text: str, at: int) -> int:
    """Return the end of the word that begins at ``at``."""
    while at < len(text) and text[at] not in _ENDS_WORD:
        at = _after(text, at)
    return at


def _after(text: str, at: int) -> int:
    """Return the position after one character, quotation or substitution."""
    if text[at] == "\\":
        return at + 2
    if text[at] in "'`":
        return _behind(text, text[at], at + 1)
    if text[at] == '"':
        at += 1
        while at < len(text) and text[at] != '"':
            at = at + 1 if text[at] == "'" else _after(text, at)
        return _behind(text, '"', at)
    if text.startswith("$(", at):
        return closing(text, at + 2)
    if text.startswith("${", at):
        return _behind(text, "}", at)
    return at + 1


def _behind(text: str, mark: str, at: int) -> int:
    end = text.find(mark, at)
    if end < 0:
        raise ScriptSyntaxError("Unterminated quoted string")
    return end + 1


def closing(text: str, at: int) -> int:
    """Return the position after the parenthesis that closes the one before ``at``."""
    while at < len(text):
        if text[at] == ")":
            return at + 1
        at = closing(text, at + 1) if text[at] == "(" else _after(text, at)
    raise ScriptSyntaxError("end of file unexpected")


class _Parser:
    def __init__(self, tokens: list[_Token]) -> None:
        self._tokens = tokens
        self._at = 0

    def expect_end(self) -> None:
        if self._at < len(self._tokens):
            raise ScriptSyntaxError(f'"{self._tokens[self._at].text}" unexpected')

    def _next(self) -> _Token | None:
        return self._tokens[self._at] if self._at < len(self._tokens) else None

    def _take_operator(self, *wanted: str) -> str:
        token = self._next()
        if token is None or not token.is_operator or token.text not in wanted:
            return ""
        self._at += 1
        return token.text

    def _take_word(self, *wanted: str) -> str:
        token = self._next()
        if token is None or token.is_operator or (wanted and token.text not in wanted):
            return ""
        self._at += 1
        return token.text

    def _need_word(self, *wanted: str) -> str:
        found = self._take_word(*wanted)
        if not found:
            token = self._next()
            what = f'"{token.text}"' if token else "end of file"
            raise ScriptSyntaxError(f"{what} unexpected")
        return found

    def steps(self) -> Steps:
        found: list[Pipeline] = []
        after = ""
        while True:
            while self._take_operator("\n"):
                pass
            if not self._begins_command():
                return tuple(found)
            pipeline = self._pipeline(after)
            after = self._take_operator("&&", "||", ";", "&", "\n")
            found.append(replace(pipeline, is_background=after == "&"))
            if not after:
                return tuple(found)

    def _begins_command(self) -> bool:
        token = self._next()
        if token is None:
            return False
        if token.is_operator:
            return token.text in {"(", *_REDIRECTIONS} or token.text.isdigit()
        return token.text not in _RESERVED - {"if", "while", "until", "for", "{"}

    def _pipeline(self, after: str) -> Pipeline:
        negated = bool(self._take_word("!"))
        parts = [self._part()]
        while self._take_operator("|"):
            parts.append(self._part())
        return Pipeline(after, negated, tuple(parts))

    def _part(self) -> Part:
        if self._take_operator("("):
            body = self.steps()
            if not self._take_operator(")"):
                raise ScriptSyntaxError("end of file unexpected")
            return Group(body, self._redirections())
        word = self._take_word("{", "while", "until", "for", "if")
        match word:
            case "{":
                body = self.steps()
                self._need_word("}")
                return Group(body, self._redirections())
            case "while" | "until":
                condition = self.steps()
                return Loop(condition, self._do(), word == "until", self._redirections())
            case "for":
                return self._each()
            case "if":
                return self._branches()
            case _:
                return self._command()

    def _do(self) -> Steps:
        self._need_word("do")
        body = self.steps()
        self._need_word("done")
        return body

    def _each(self) -> Each:
        name = self._need_word()
        self._need_word("in")
        words: list[str] = []
        while word := self._take_word():
            words.append(word)
        self._take_operator(";", "\n")
        return Each(name, tuple(words), self._do(), self._redirections())

    def _branches(self) -> Branches:
        pairs: list[tuple[Steps, Steps]] = []
        word = "if"
        while word != "fi":
            condition: Steps = ()
            if word != "else":
                condition = self.steps()
                self._need_word("then")
            pairs.append((condition, self.steps()))
            word = (
                self._need_word("elif", "else", "fi") if word != "else" else self._need_word("fi")
            )
        return Branches(tuple(pairs), self._redirections())

    def _command(self) -> Command:
        words: list[str] = []
        redirections: list[Redirection] = []
        while True:
            redirections += self._redirections()
            word = self._take_word()
            if not word:
                break
            words.append(word)
        if not words and not redirections:
            raise ScriptSyntaxError("end of file unexpected")
        return Command(tuple(words), tuple(redirections))

    def _redirections(self) -> tuple[Redirection, ...]:
        found: list[Redirection] = []
        while (token := self._next()) is not None and token.is_operator:
            number = token.text if token.text.isdigit() else ""
            self._at += bool(number)
            operator = self._take_operator(*_REDIRECTIONS)
            if not operator:
                break
            default = 0 if operator.startswith("<") else 1
            target = self._need_word()
            found.append(Redirection(int(number or default), operator, target))
        return tuple(found)
