"""Split a manifest file into documents, with the position of each value.

The file is first split at its ``---`` lines. So a syntax error in one document does not affect the
documents after it.
"""

import re
import unicodedata
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace

import yaml
from yaml import events

from qlop.manifest.yaml.build_tree import DocumentRefusedError, Problem, TreeBuilder
from qlop.manifest.yaml.positions import Marks, Path, Yaml, find_marks, origin_of, pack, path_text
from qlop.model.desired import manifest_files
from qlop.model.desired.manifest_files import MAX_FILE_BYTES, SourceFile, digest_of
from qlop.model.messages.finding import Finding, Origin, Severity
from qlop.model.units import format_size

MAX_DOCUMENTS = 2_000
"""Documents in one file. With more, the file is probably not a manifest."""

MAX_FILE_VALUES = 500_000
"""Values in all documents of one file, with expanded aliases: enough for 20,000 services."""

MAX_FINDINGS = 100
"""Findings reported for one file. With more, the file is probably not a manifest."""

LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
"""libyaml if PyYAML was built with it: 20 times faster, with the same positions."""

_NOT_TEXT = re.compile(
    "[^\\x09\\x0A\\x0D\\x20-\\x7E\\xA0-\\u2027\\u202A-\\uD7FF\\uE000-\\uFEFE\\uFF00-\\uFFFD"
    "\\U00010000-\\U0010FFFF]"
)
"""Characters that YAML does not allow, and unusual line ends (U+0085, U+2028, U+2029)."""

_CONFLICT = re.compile(r"^(?:<{7}|>{7}|\|{7})(?= |$)", re.MULTILINE)
"""Conflict markers of git. ``=======`` is not among them, because it may be normal text."""

_SEPARATOR = re.compile(r"^(?:%YAML 1\.[12](?=\s)(?: *(?:#.*)?\n)+)?---(?=[ \n]|$)", re.MULTILINE)

_HINTS = {
    "mapping values are not allowed": "check the indentation of this line and the line above; put text that"
    " contains a colon and a space in quotes",
    "could not find expected ':'": "write a colon and a space after the key",
    "did not find expected key": "check the indentation: all keys of a mapping start in the same column",
    "did not find expected '-' indicator": "check the indentation: all items of a list start in the same column",
    "cannot start any token": "put text that begins with @ or ` in quotes",
}

_HINTS_IF_OPEN = {
    "found unexpected end of stream": "the quote that opens text on line {line} is not closed",
    "did not find expected ',' or": "the bracket or brace that opens on line {line} is not closed,"
    " or a comma is missing",
}
"""Hints for errors that the parser finds long after their cause."""

_NO_COLON = "could not find expected ':'"
"""An error that the parser finds one line too late."""


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class Document:
    """A document: its top-level mapping, and the position of each node.

    ``broken`` are the paths that already have a finding. The schema check skips them.
    """

    file: str
    data: dict[str, Yaml]
    marks: Marks
    broken: frozenset[Path]
    has_words: bool = False
    """Whether a value is a ``BooleanWord``."""

    def value_origin(self, path: Path) -> Origin:
        """Return the place of the value at ``path``, or of the mapping that should contain it."""
        return origin_of(self.file, find_marks(self.data, self.marks, path)[1])

    def key_origin(self, path: Path) -> Origin:
        """Return the place of the key at ``path``, or of the mapping that should contain it."""
        return origin_of(self.file, find_marks(self.data, self.marks, path)[0])


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class ParsedFile:
    """The documents of a file. ``digest`` is the digest of the file."""

    digest: bytes
    documents: tuple[Document, ...]
    findings: tuple[Finding, ...]


def parse_file(file: SourceFile) -> ParsedFile:
    """Return the documents of ``file`` with all findings. Never raises."""
    digest = digest_of(file)
    text = decoded(file)
    if isinstance(text, Finding):
        return ParsedFile(digest=digest, documents=(), findings=(text,))
    documents: list[Document] = []
    findings: list[Finding] = []
    values = known = 0
    for chunk, line in _chunks(text):
        _parse_chunk(file.path, chunk, line, documents, findings)
        if len(documents) > MAX_DOCUMENTS:
            message = f"more than {MAX_DOCUMENTS} documents in one file; the rest is not read"
            hint = "use several files"
            findings.append(_error(file.path, "too-many-documents", message, hint, pack(line, 0)))
            break
        values += sum(len(document.marks) for document in documents[known:])
        known = len(documents)
        if values > MAX_FILE_VALUES:
            message = f"more than {MAX_FILE_VALUES} values in one file, aliases expanded"
            hint = "use Profiles instead of aliases, or several files"
            findings.append(_error(file.path, "too-large", message, hint, pack(line, 0)))
            break
    return ParsedFile(digest=digest, documents=tuple(documents), findings=_shortened(findings))


def _shortened(findings: list[Finding]) -> tuple[Finding, ...]:
    if len(findings) <= MAX_FINDINGS:
        return tuple(findings)
    more = f"{len(findings) - MAX_FINDINGS} more findings in this file are not shown"
    last = replace(
        findings[MAX_FINDINGS], code="too-many-findings", message=more, hint="", field=""
    )
    return (*findings[:MAX_FINDINGS], last)


def decoded(file: SourceFile) -> str | Finding:
    """Return the text of a file, or why it can't be a manifest."""
    if file.size_bytes > MAX_FILE_BYTES or len(file.content) > MAX_FILE_BYTES:
        size = format_size(max(file.size_bytes, len(file.content)))
        limit = format_size(MAX_FILE_BYTES)
        message = f"the file has {size}; the limit for a manifest is {limit}"
        hint = "split the file, or remove it from this directory if it is not a manifest"
        return _error(file.path, "file-too-large", message, hint)
    try:
        text, _, _ = manifest_files.decoded(file.content)
    except UnicodeDecodeError as error:
        before = error.object[: error.start].decode(error.encoding, "replace")
        name = error.encoding.upper()
        message = f"byte 0x{error.object[error.start]:02x} is not {name} text"
        at = _position(before, len(before))
        return _error(file.path, "encoding", message, "save the file as UTF-8", at)
    text = text.replace("\r\n", "\n").replace("\r", "\n")
    invalid = _NOT_TEXT.search(text)
    if invalid is not None:
        message = f"the character U+{ord(invalid[0]):04X} is not allowed in a text file"
        hint = "remove the character; if there are many, the file is not a manifest, or not UTF-8"
        return _error(file.path, "not-text", message, hint, _position(text, invalid.start()))
    conflict = _CONFLICT.search(text)
    if conflict is not None:
        message = f"unfinished git merge: conflict marker {conflict[0]}"
        hint = "choose one version, remove git's conflict markers, and commit"
        at = _position(text, conflict.start())
        return _error(file.path, "merge-conflict", message, hint, at)
    return text


def _position(text: str, at: int) -> int:
    """Return the packed position of a character."""
    return pack(text.count("\n", 0, at), at - (text.rfind("\n", 0, at) + 1))


def _chunks(text: str) -> Iterator[tuple[str, int]]:
    """Yield the text of each document, and the number of lines before it."""
    starts = [0, *(match.start() for match in _SEPARATOR.finditer(text) if match.start())]
    line = 0
    for start, end in zip(starts, [*starts[1:], len(text)], strict=True):
        yield text[start:end], line
        line += text.count("\n", start, end)


def _parse_chunk(
    file: str, text: str, line: int, documents: list[Document], findings: list[Finding]
) -> None:
    loader = LOADER(text)
    try:
        _parse_events(file, loader.get_event, (line, text.count("\n")), documents, findings)
    except yaml.MarkedYAMLError as error:
        findings.append(_syntax_error(file, text, error, line))
    finally:
        loader.dispose()


def _parse_events(
    file: str,
    next_event: Callable[[], events.Event],
    lines: tuple[int, int],
    documents: list[Document],
    findings: list[Finding],
) -> None:
    next_event()  # the start of the stream
    while not isinstance(next_event(), events.StreamEndEvent):  # the start of a document
        builder = TreeBuilder(next_event, *lines)
        first = next_event()
        is_empty = isinstance(first, events.ScalarEvent) and not first.value
        try:
            data = None if is_empty else builder.build(first)
        except DocumentRefusedError as error:
            problems = (*builder.problems, error.problem)
            findings.extend(_finding_of(file, problem) for problem in problems)
            return
        next_event()  # the end of the document
        findings.extend(_finding_of(file, problem) for problem in builder.problems)
        if isinstance(data, dict):
            broken = frozenset(problem.path for problem in builder.problems)
            documents.append(
                Document(
                    file=file,
                    data=data,
                    marks=builder.marks,
                    broken=broken,
                    has_words=builder.has_words,
                )
            )
        elif not is_empty:
            message = "a document must be a mapping with apiVersion, kind, metadata and spec"
            findings.append(_error(file, "not-a-mapping", message, "", builder.at(first)))


def _finding_of(file: str, problem: Problem) -> Finding:
    found = _error(file, problem.code, problem.message, problem.hint, problem.at)
    return replace(found, field=path_text(problem.path))


def _syntax_error(file: str, text: str, error: yaml.MarkedYAMLError, line: int) -> Finding:
    problem = error.problem or "not valid YAML"
    began = error.context_mark
    mark = began if began and _NO_COLON in problem else error.problem_mark or began
    assert mark is not None, "the parser says where it stopped"
    lines = text.split("\n")
    at = min(mark.line, len(lines) - 1)
    stopped = lines[at]
    indentation = stopped[: len(stopped) - len(stopped.lstrip())]
    if "\t" in indentation or stopped[mark.column : mark.column + 1] == "\t":
        message = "tabs are not allowed; YAML is indented with spaces"
        hint = "replace the tab with two spaces for each level"
        return _error(file, "tab", message, hint, pack(at + line, stopped.index("\t")))
    if stopped.startswith("```"):
        message = "a code fence of Markdown (```) is not part of YAML"
        return _error(file, "yaml-syntax", message, "remove this line", pack(at + line, 0))
    hints = _HINTS if began is None else {**_HINTS, **_HINTS_IF_OPEN}
    hint = next((hint for sample, hint in hints.items() if sample in problem), "")
    if began is not None:
        hint = hint.format(line=began.line + 1 + line)
    context = f"{error.context} " if error.context else ""
    message = f"not YAML: {context}{problem}"
    return _error(file, "yaml-syntax", message, hint, pack(at + line, mark.column))


def _error(file: str, code: str, message: str, hint: str, at: int = 0) -> Finding:
    """Return an error at a packed position."""
    return Finding.error(code, message, origin=origin_of(file, at), hint=hint)


# Name a non-breaking space or an invisible character as the cause of errors.
#
# They come from web pages and word processors. In a comment or a description they do no harm. So
# they are reported only if an error disappears without them.

_SPACES = "\u00a0\u1680\u2000-\u200a\u202f\u205f\u3000"
_INVISIBLE = "\u00ad\u200b-\u200f\u202a-\u202e\u2060"
_ODD = re.compile(f"[{_SPACES}{_INVISIBLE}]")


def with_normal_spaces(file: SourceFile, findings: Sequence[Finding]) -> SourceFile | None:
    """Return a file with errors as it looks in an editor. None if this changes nothing."""
    text = decoded(file) if _errors(findings) else ""
    if isinstance(text, Finding) or _ODD.search(text) is None:
        return None
    content = _ODD.sub("", re.sub(f"[{_SPACES}]", " ", text)).encode()
    return SourceFile(path=file.path, content=content, size_bytes=len(content))


def invisible_cause(
    file: SourceFile, before: Sequence[Finding], after: Sequence[Finding]
) -> Finding | None:
    """Return the error for the character that causes errors, None if there is none.

    ``before`` are the findings of the file, ``after`` those of ``with_normal_spaces``.
    """
    gone, text = {line for _, line in _errors(before) - _errors(after)}, decoded(file)
    if not gone or isinstance(text, Finding):
        return None
    lines = enumerate(text.split("\n"), start=1)
    places = [(number, found) for number, line in lines if (found := _ODD.search(line))]
    outside = [one for one in places if "#" not in one[1].string[: one[1].start()]] or places
    number, found = next((one for one in outside if one[0] in gone), outside[0])
    name = unicodedata.name(found[0]).lower().replace("no-break", "non-breaking")
    is_space = found[0].isspace()
    effect = "looks like a space, but YAML reads it as text" if is_space else "is invisible"
    hint = "replace it with a normal space" if is_space else "remove it"
    if len(outside) > 1:
        hint += f"; {len(outside)} lines have such a character"
    return Finding.error(
        "odd-space",
        f"the {name} (U+{ord(found[0]):04X}) {effect}",
        origin=Origin(file=file.path, line=number, column=found.start() + 1),
        hint=hint,
    )


def _errors(findings: Sequence[Finding]) -> set[tuple[str, int]]:
    return {
        (finding.code, finding.origin.line if finding.origin else 0)
        for finding in findings
        if finding.severity is Severity.ERROR
    }
