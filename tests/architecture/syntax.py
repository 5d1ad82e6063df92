"""Parse qlop for lints. Comments, docstrings and imports do not count as uses of a name."""

import ast
import functools
import re
from dataclasses import dataclass, field
from pathlib import Path

QLOP = Path(__file__).parents[2] / "qlop"
_NOT_MATCHES = re.compile(r"(?i:converg|in sync|up.to.date|guests? ready)|^READY$|^ ready$")
_FOR_PROGRAMS = re.compile(r"[a-z_-]+")
_FLAG = re.compile(r"_?(is|are|has|was|may)_\w+")
_START = re.compile(
    r"\b(qm|pct) (start|resume)\b|--state started| started`|(^|[.,:] )(Or |You can also |so |first )?"
    r"([Ss]tart( or resume)?|[Rr]esume) (it(?! again)|them|(the|that|a|a crashed) guest(?! agent)|guest)\b"
)
_TRUTH_FUNCTIONS = {"bool", "any", "all", "isinstance", "startswith", "endswith"}


@dataclass
class Module:
    """What the lints need of a file. The whole trees would take too much memory."""

    functions: list[str]
    names: set[str] = field(default_factory=set)
    """The names that it uses. ``a.b`` counts as ``a``, ``b`` and ``a.b``."""
    idioms: set[str] = field(default_factory=set)


def paths():
    """Return the paths of all modules, below ``qlop/``."""
    return sorted(path.relative_to(QLOP).as_posix() for path in QLOP.rglob("*.py"))


def source_of(path):
    return (QLOP / path).read_text(encoding="utf-8")


@functools.cache
def modules():
    """Return all modules by their paths."""
    return {path: parsed(source_of(path)) for path in paths()}


def parsed(source):
    due = ast.parse(source).body
    found = Module([one.name for one in due if isinstance(one, ast.FunctionDef)])
    while due:
        node = due.pop()
        if decision := _hidden_decision(node):
            found.idioms.add(decision)
        match node:
            case ast.Name(name):
                found.names.add(name)
                continue
            case ast.Constant(str(text)) if says_matches_otherwise(text):
                found.idioms.add("other word for matches")
            case ast.Constant() | ast.Expr(ast.Constant()) | ast.match_case(body=[ast.Pass()]):
                continue  # A value, a docstring, or a case that does nothing.
            case ast.Attribute(owner, name):
                found.names |= {name, f"{_name_of(owner)}.{name}"}
            case ast.alias(name, str()):  # It is used by its other name.
                found.names.add(name)
            case ast.Call() | ast.FormattedValue() if idiom := _time_idiom(node):
                found.idioms.add(idiom)
            case ast.BinOp(a, ast.Mult(), b) | ast.AugAssign(a, ast.Mult(), b):
                if {_name_of(one).lstrip("_") for one in (a, b)} & {"pause", "pause_s"}:
                    found.idioms.add("growing pause")
        due += ast.iter_child_nodes(node)
    return found


def unchecked_starts(source):
    """Return the functions that advise a guest's start, and do not call ``start_remedy``.

    A text outside of any function has the empty name.
    """
    found = set()
    due = [("", ast.parse(source))]
    while due:
        name, node = due.pop()
        match node:
            case ast.Expr(ast.Constant()):
                continue
            case ast.FunctionDef() | ast.AsyncFunctionDef():
                if "start_remedy" in map(_name_of, ast.walk(node)):
                    continue
                name = node.name
            case ast.Constant(str(text)) if _START.search(text):
                found.add(name)
            case ast.Call(ast.Name("command" | "_commands"), words):
                if {getattr(word, "value", None) for word in words} & {
                    "start",
                    "resume",
                    "started",
                }:
                    found.add(name)
        due += ((name, child) for child in ast.iter_child_nodes(node))
    return found


def says_matches_otherwise(text):
    return bool(_NOT_MATCHES.search(text)) and not _FOR_PROGRAMS.fullmatch(text)


def _name_of(node):
    return getattr(node, "id", "") or getattr(node, "attr", "")


def _hidden_decision(node):
    """Return the idiom with which a node hides an ``if``, or None."""
    match node:
        case ast.AugAssign(value=ast.IfExp()):
            return "conditional update"
        case ast.For() | ast.AsyncFor() | ast.comprehension() if isinstance(node.iter, ast.IfExp):
            return "conditional loop"
        case ast.BinOp(left, ast.Mult(), right) | ast.AugAssign(left, ast.Mult(), right):
            if _is_truth_value(left) or _is_truth_value(right):
                return "times truth value"
    return None


def _is_truth_value(node):
    """Judge by the form and the name, because the syntax tree has no types."""
    match node:
        case ast.Compare() | ast.UnaryOp(ast.Not()) | ast.BoolOp(ast.And()):
            return True
        case ast.BoolOp(ast.Or(), values):  # ``cores or 1`` is a number.
            return any(_is_truth_value(value) for value in values)
        case ast.Call(ast.Name("int"), [value]):
            return _is_truth_value(value)
        case ast.Call(function):
            return _name_of(function) in _TRUTH_FUNCTIONS or _is_truth_value(function)
    return bool(_FLAG.fullmatch(_name_of(node)))


def _time_idiom(node):
    if isinstance(node, ast.FormattedValue):
        spec = ast.unparse(node.format_spec)[:-1] if node.format_spec else ""
        has_zone = spec.endswith("Z")  # ISO 8601 for programs, or %Z.
        return "time format" if ("%d" in spec or "%H" in spec) and not has_zone else None
    match _name_of(node.func), getattr(node.func, "value", None), node.args + node.keywords:
        case "strftime", _, _:
            return "time format"
        case "strptime", _, _:
            return "time parser"
        case "astimezone", ast.Call(ast.Attribute(attr="fromisoformat")), [_]:
            return "time parser"
        case ("astimezone" | "today", _, []) | ("localtime", _, _):
            return "machine zone"
        case "now", owner, [] if _name_of(owner) == "datetime":
            return "machine zone"
    return None
