"""Ask mypy which classes the code hands to JSON and to digests, and print them.

Each line has the use, the place and the class. This is a program, because mypy keeps much memory.
"""

import os
import re

from mypy import build, nodes, types
from mypy.find_sources import create_source_list
from mypy.options import Options
from mypy.server.subexpr import get_subexpressions

USES = {
    "json_value": "json",
    "stored_text": "stored",
    "stored_fields": "stored",
    "stored_tuple": "tuple",
}
MAKES_DIGESTS = {"hashlib", "sha256", "checksum", "zlib", "hmac"}


def arguments(node, names):
    """Yield the use and the expression of each value that ``node`` converts."""
    if isinstance(node, nodes.CallExpr):
        called = getattr(node.callee, "name", "")
        if called in USES:
            yield USES[called], node.args[0]
        elif called in {"str", "format"} and not MAKES_DIGESTS.isdisjoint(
            names
        ):  # Or an f-string.
            yield from (("text", one) for one in node.args)
        elif called == "_answer" and "Fields" in names:
            yield from (("json", one) for one in node.args[1:])
        elif called in {"first_rows", "page_of"}:
            given = zip(node.arg_names, node.args, strict=True)
            yield "json", [one for name, one in given if name != "limit"][-1]


def items(node):
    """Return the values in an expression. The page's ``Fields`` hide their types."""
    match node:
        case nodes.DictExpr():
            return [value for _, value in node.items]
        case nodes.DictionaryComprehension():
            return [node.value]
        case nodes.ListExpr():
            return node.items
        case nodes.ListComprehension():
            return [node.generator.left_expr]
        case nodes.ConditionalExpr():
            return [node.if_expr, node.else_expr]
        case _:
            return []


def main():
    options = Options()
    options.export_types = options.preserve_asts = options.ignore_missing_imports = True
    options.incremental, options.cache_dir = False, os.devnull
    options.python_executable = None  # The types of libraries are not needed.
    built = build.build(create_source_list(["qlop"], options), options)
    for file in (one for name, one in built.files.items() if name.startswith("qlop.")):
        may_hide = "Fields" in file.names or "json_value" in file.names
        for node in get_subexpressions(file):
            found = [*arguments(node, file.names)]
            if may_hide and items(node) and re.search(r"\bobject\b", str(built.types.get(node))):
                found += (("json", one) for one in items(node))
            for use, value in found:
                is_guarded = isinstance(value, nodes.OpExpr) and value.op == "and"
                kind = built.types.get(value.right if is_guarded else value)
                kind = kind.ret_type if isinstance(kind, types.CallableType) else kind
                for name in re.findall(r"qlop(?:\.[a-z]\w*)+\._?[A-Z]\w*", str(kind)):
                    print(use, f"{file.path}:{node.line}", name)  # noqa: T201


if __name__ == "__main__":
    main()
