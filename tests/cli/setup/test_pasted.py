"""The secret is found in everything that a person may copy from a terminal."""

import pytest

from qlop.cli.setup import connect

SECRET = "8b2f1c3d-0a1b-4c2d-9e3f-000011112222"
FINGERPRINT = ":".join(["AB"] * 32)


@pytest.mark.parametrize(
    "text",
    [
        pytest.param(SECRET, id="alone"),
        pytest.param(f"  {SECRET} \n", id="with-spaces"),
        pytest.param(f"│ value        │ {SECRET} │", id="row-of-the-table"),
        pytest.param(f'{{"value":"{SECRET}","info":{{"privsep":"1"}}}}', id="json"),
        pytest.param(f"│ value │ {SECRET[:12]}\n {SECRET[12:]} │", id="broken-line"),
        pytest.param(f"sha256 Fingerprint={FINGERPRINT}\n{SECRET}", id="after-fingerprints"),
    ],
)
def test_secret_is_found(text: str) -> None:
    assert connect.secret_in(text) == SECRET


@pytest.mark.parametrize("text", ["", "hello", "│ key │ value │", "qlop@pve!daemon", FINGERPRINT])
def test_other_text_has_no_secret(text: str) -> None:
    assert connect.secret_in(text) == ""


def test_fingerprints_of_all_nodes_are_found() -> None:
    text = (
        f"sha256 Fingerprint={FINGERPRINT}\nSHA256 Fingerprint={FINGERPRINT.replace('A', 'c')}\n"
    )

    assert connect.fingerprints_in(text) == {FINGERPRINT, FINGERPRINT.replace("A", "C")}
