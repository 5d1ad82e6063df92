"""Tell the page of an application from what a web server answers by itself."""

from dataclasses import replace
from typing import Final

from qlop.model.guest.health import Answer, HttpCheck, Reply
from qlop.model.guest.http_answers import wrong_status

DEFAULT_PAGES: Final = (
    "Welcome to nginx",
    "Default Page: It works",  # Apache on Debian and Ubuntu
    "Test Page for the ",  # Apache and nginx on RHEL
    "HTTP Server Test Page",  # its relatives
    "<title>IIS Windows",
    "Caddy works!",
)
BANNED_STATUSES: Final = frozenset({400, 403})
"""fail2ban counts them in its jails ``nginx-bad-request`` and ``apache-auth``."""
_OF_SERVER = range(300, 500)


def for_page(check: HttpCheck) -> HttpCheck:
    """Return a check that passes only with a page, and not with a redirect."""
    return replace(check, highest=_OF_SERVER[0] - 1)


def for_server(check: HttpCheck) -> HttpCheck:
    """Return a check that each working web server passes."""
    return replace(check, highest=_OF_SERVER[-1])


def is_harmless(check: HttpCheck, answer: Answer) -> bool:
    """Return whether an answer shows a working web server, and leads to no ban."""
    status = status_of_server(check, answer)
    return answer.reply is Reply.GOOD or (status is not None and status not in BANNED_STATUSES)


def status_of_server(check: HttpCheck, answer: Answer) -> int | None:
    """Return the status that has failed a check, if it is 3xx or 4xx."""
    failing = (status for status in _OF_SERVER if not check.lowest <= status <= check.highest)
    return next((status for status in failing if answer.text == wrong_status(check, status)), None)
