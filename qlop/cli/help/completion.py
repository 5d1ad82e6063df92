"""Complete a command line for the scripts that ``qlop --install-completion`` writes.

These scripts are typer's, and start qlop for each key. So the words come from ``words.tsv``, which
``scripts/reference`` writes from the commands. Each row has what was typed, a word that may follow,
and its description.
"""

import os
import sys

from qlop.cli.help.command_table import GROUPS

WORDS_FILE = os.path.join(os.path.dirname(__file__), "words.tsv")  # noqa: PTH118, PTH120 - pathlib is slow to import


def answer(shell: str) -> int | None:
    """Print the completions in the format of the shell. Return None if the shell is unknown."""
    found = completions(*_typed(shell))
    match shell:
        case "bash":
            rows = [*found]
        case "zsh":
            items = "\n".join(f'"{word}":"{_for_zsh(text)}"' for word, text in found.items())
            rows = [f"_arguments '*: :(({items}))'" if found else "_files"]
        case "fish" if os.environ.get("_TYPER_COMPLETE_FISH_ACTION") == "is-args":
            return 0 if found else 1  # With 1, fish completes files.
        case "fish":
            rows = [f"{word}\t{text}" for word, text in found.items()]
        case "powershell" | "pwsh":
            rows = [f"{word}:::{text or ' '}" for word, text in found.items()]
        case _:
            return None
    sys.stdout.write("\n".join(rows) + "\n")
    return 0


def completions(before: list[str], begun: str) -> dict[str, str]:
    """Return the words that begin with ``begun`` and may follow ``before``, with descriptions."""
    words = read_words()
    if begun.startswith("-") and "=" in begun:
        option, _, begun = begun.partition("=")
        before = [*before, option]
    if len(before) > 1 and before[0] in GROUPS:
        before = before[1:]
    command, before = "qlop", [word for word in before if word not in {"=", "--debug"}]
    for word in before:
        if not word.startswith("-") and f"{command} {word}" in words:
            command += f" {word}"
    if command == "qlop" and before:
        return {}
    values = words.get(f"{command} {before[-1]}", {}) if before and before[-1][:1] == "-" else {}
    return {
        word: text
        for word, text in (values or words[command]).items()
        if word.startswith(begun.removeprefix("="))
        and word.startswith("-") == begun.startswith("-")
    }


def read_words() -> dict[str, dict[str, str]]:
    """Return the words that may follow each command, with their descriptions."""
    words: dict[str, dict[str, str]] = {}
    with open(WORDS_FILE, encoding="utf-8") as file:  # noqa: PTH123 - as above
        for row in file:
            typed, word, text = row.rstrip("\n").split("\t")
            words.setdefault(typed, {})[word] = text
    return words


def _typed(shell: str) -> tuple[list[str], str]:
    """Return the complete words after ``qlop``, and the word at the cursor."""
    if shell == "bash":
        text = os.environ.get("COMP_WORDS", "")  # The script puts each word on a line.
        words = text.split("\n" if "\n" in text else None)
        cursor = int(os.environ.get("COMP_CWORD", "1"))
        return words[1:cursor], "".join(words[cursor : cursor + 1])
    text = os.environ.get("_TYPER_COMPLETE_ARGS", "")
    words = text.split()[1:]
    has_begun = bool(words) and not text.endswith(" ")
    if shell in {"powershell", "pwsh"}:
        has_begun = has_begun and bool(os.environ.get("_TYPER_COMPLETE_WORD_TO_COMPLETE"))
    return (words[:-1], words[-1]) if has_begun else (words, "")


def _for_zsh(text: str) -> str:
    """Return a description without the characters that zsh would evaluate."""
    return "".join(char for char in text if char not in "\"'`$\\").replace(":", r"\\:")
