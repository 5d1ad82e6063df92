"""Secrets are masked in every encoding, and other text stays unchanged."""

import re
from base64 import b64encode, urlsafe_b64encode
from collections.abc import Callable
from urllib.parse import quote, quote_plus

import pytest
from hypothesis import given
from hypothesis import strategies as st

from qlop.model.secrets.masking import MASK, PARTIAL_SECRET_MIN, Masker, spellings

SECRET = "1fd32f9b-0000-4000-8000-5ec2e7000000"
HEADER = f"PVEAPIToken=qlop@pve!daemon={SECRET}"


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        pytest.param(f"token {SECRET}.", f"token {MASK}.", id="as-it-is"),
        pytest.param(SECRET.upper(), MASK, id="upper-case"),
        pytest.param(f"{SECRET}{SECRET}", f"{MASK}{MASK}", id="twice"),
        pytest.param(f"header: {HEADER}", f"header: PVEAPIToken={MASK}", id="header"),
        pytest.param(f"it sent {SECRET[:20]}", f"it sent {MASK}", id="cut-off"),
        pytest.param(f"it sent {SECRET[:20]}…", f"it sent {MASK}…", id="cut-off-with-dots"),
        pytest.param("VM 100 not running", "VM 100 not running", id="nothing-secret"),
        pytest.param("", "", id="empty"),
    ],
)
def test_known_secrets_are_masked(text: str, shown: str) -> None:
    assert Masker([SECRET]).masked(text) == shown


SPELLINGS: dict[str, Callable[[str], str]] = {
    "as it is": str,
    "percent-encoded": lambda text: quote(text, safe=""),
    "form-encoded": quote_plus,
    "encoded twice": lambda text: quote(quote(text, safe=""), safe=""),
    "base64": lambda text: b64encode(text.encode()).decode(),
    "base64 for addresses": lambda text: urlsafe_b64encode(text.encode()).decode(),
}


@given(
    secret=st.text("abcXYZ019-+/=&% ü", min_size=12, max_size=60),
    before=st.text("PVEAPIToken=@!: ", max_size=12),
    after=st.text(";\n ,", max_size=4),
    name=st.sampled_from(sorted(SPELLINGS)),
)
def test_secret_is_masked_in_every_encoding(
    secret: str, before: str, after: str, name: str
) -> None:
    text = SPELLINGS[name](f"{before}{secret}{after}")

    shown = Masker([secret]).masked(f"server said: {text}")

    assert shown.startswith("server said: ")
    assert MASK in shown
    assert not any(form in shown for form in spellings(secret))


def test_secret_is_found_in_bytes() -> None:
    masker = Masker([SECRET])

    assert masker.is_in(f'{{"data":"{HEADER}"}}'.encode())
    assert masker.is_in(b'{"data":"' + b64encode(HEADER.encode()) + b'"}')
    assert not masker.is_in(b'{"data":null}')


def test_nothing_is_masked_without_secrets() -> None:
    assert Masker(["", ""]).masked("VM 100") == "VM 100"
    assert not Masker().is_in(b"anything")


def test_short_match_is_not_masked() -> None:
    start = SECRET[: PARTIAL_SECRET_MIN - 1]

    assert re.search(re.escape(start), Masker([SECRET]).masked(f"digest {start}"))


def test_private_key_without_its_end_is_masked() -> None:
    assert Masker().masked("got -----BEGIN RSA PRIVATE KEY-----\nMIIE") == f"got {MASK}"
