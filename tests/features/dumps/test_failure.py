"""An error says what is wrong, and nothing about a patient."""

import pytest

from qlop.features.dumps.run.failure import failed_command
from qlop.ports import CommandResult

PATIENT = "3404011212990001"


@pytest.mark.parametrize(
    ("errors", "expected"),
    [
        (
            (
                'pg_restore: error: COPY failed for table "p": ERROR:  duplicate key value violates'
                f' unique constraint "p_pkey"\nDETAIL:  Key (nik)=({PATIENT}) already exists.\n'
                f'CONTEXT:  COPY p, line 1: "{PATIENT}"\n'
            ),
            (
                'pg_restore: error: COPY failed for table "p": ERROR:  duplicate key value violates'
                ' unique constraint "p_pkey"'
            ),
        ),
        (
            f'ERROR:  invalid input syntax for type integer: "{PATIENT}x"\nLINE 1: {PATIENT}\n',
            "ERROR:  invalid input syntax for type integer: …",
        ),
        (f'ERROR:  syntax error at or near "{PATIENT}"', "ERROR:  syntax error"),
        (f'ERROR:  invalid input value for enum a.b: "{PATIENT}\nx"', "for enum a.b: …"),
        (
            'ERROR:  invalid locale name: "id_ID.UTF-8"',
            'ERROR:  invalid locale name: "id_ID.UTF-8"',
        ),
        (
            (
                f"--------------\nINSERT INTO `p` VALUES ('{PATIENT}'),\n('Ani: {PATIENT}')\n"
                f"--------------\n\nERROR 1062 (23000) at line 5: Duplicate entry '{PATIENT}' for key 'nik'\n"
            ),
            "ERROR 1062 (23000) at line 5: Duplicate entry …",
        ),
        (
            (
                "ERROR 1064 (42000) at line 3: You have an error in your SQL syntax; check the manual"
                f" for the right syntax to use near '{PATIENT}' at line 1"
            ),
            (
                "ERROR 1064 (42000) at line 3: You have an error in your SQL syntax; check the manual"
                " for the right syntax to use"
            ),
        ),
        (
            "ERROR 1045 (28000): Access denied for user 'qlop'@'localhost' (using password: NO)",
            "ERROR 1045 (28000): Access denied for user 'qlop'@'localhost' (using password: NO)",
        ),
        (f"{PATIENT}\n", "exit status 3"),
    ],
)
def test_error_names_no_patient(errors: str, expected: str) -> None:
    text = str(failed_command("mariadb", CommandResult(status=3, errors=errors)))

    assert PATIENT not in text
    assert text.startswith("mariadb failed: ")
    assert expected in text


def test_program_that_is_missing_is_named() -> None:
    errors = "bash: line 1: zstd: command not found\n"

    assert str(failed_command("pg_dump", CommandResult(status=127, errors=errors))) == (
        "A program is not installed in the guest: bash: line 1: zstd: command not found"
    )


@pytest.mark.parametrize(
    ("errors", "file"),
    [
        ("ERROR 1045 (28000): Access denied for user 'qlop'@'localhost'", "~/.my.cnf"),
        ('psql: error: FATAL:  password authentication failed for user "qlop"', "~/.pgpass"),
    ],
)
def test_refused_password_names_its_file(errors: str, file: str) -> None:
    assert file in str(failed_command("client", CommandResult(status=1, output="", errors=errors)))
