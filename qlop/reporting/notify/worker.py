"""Send one message with apprise: ``python -m`` this module. No other file imports apprise.

The request is JSON on the standard input. The output has the reason for a failure, and whether it
is a refusal. It never quotes apprise or the server, because their texts may contain parts of the URL.
After a bug, the output is the ``Origin`` of the error.
"""

import contextlib
import functools
import json
import logging
import os
import re
import smtplib
import ssl
import sys
from collections.abc import Mapping
from dataclasses import asdict
from typing import Any, Final, override

import apprise
from apprise.conversion import convert_between
from apprise.plugins.ntfy import NotifyNtfy

from qlop.adapters.system.tls import like_browsers
from qlop.model.bugs import origin_of
from qlop.reporting.notify.parts import Parts, Refused

ANSWER_S: Final = 30.0
"""apprise waits only 4 s. A slower server would get the message again at each attempt."""

_HTTP_STATUS = re.compile(r"error=([1-5]\d\d)(?:\d\d)?\b")  # ntfy adds two digits.
_OUTAGES: Final = frozenset({"401", "404", "408", "429", "502", "503", "504"})
"""Another text would get the same answer."""
_TITLE_MARKUP: Final = 20
"""The room for what apprise puts around a title."""
_NTFY_BYTES: Final = 4000
"""ntfy turns more than 4,096 bytes into an attachment that expires. apprise allows twice as much."""


def main() -> None:
    """Carry out the request."""
    request = json.load(sys.stdin)
    if authorities := ssl.get_default_verify_paths().cafile:
        # Otherwise requests would ignore a private CA that is installed on this machine.
        os.environ.setdefault("REQUESTS_CA_BUNDLE", authorities)
    _verify_like_browsers()
    try:
        with contextlib.redirect_stdout(sys.stderr):
            failure = send(request["url"], request["message"])
    except Exception as error:  # noqa: BLE001 - the other process reports it
        json.dump(asdict(origin_of(error)), sys.stdout)
    else:
        json.dump([failure, isinstance(failure, Refused)], sys.stdout)


def _verify_like_browsers() -> None:
    """Use qlop's rule in this whole process. apprise takes no context: its libraries create them."""
    original = ssl.SSLContext.wrap_socket

    def wrap_socket(self: ssl.SSLContext, *args: Any, **kwargs: Any) -> ssl.SSLSocket:
        return original(like_browsers(self), *args, **kwargs)

    ssl.SSLContext.wrap_socket = wrap_socket  # type: ignore[method-assign] # no other way in


def send(url: str, message: Mapping[str, Any] | None) -> str:
    """Return why the message was not sent, empty if it was. Without one, only check the URL."""
    asset = apprise.AppriseAsset(
        app_id="qlop", app_desc="qlop", image_url_mask="", async_mode=False, http_redirects=False
    )
    service = apprise.Apprise.instantiate(url, asset=asset)
    if service is None:
        return "the URL is not valid; see the examples in docs/monitoring.md#notifications"
    if not service.verify_certificate:
        return "certificates are always verified; remove verify=no, and install the CA instead"
    if len(service) > 1:  # If one of them failed, the others would get the message many times.
        return "the URL has several recipients; write one line for each"
    if message is None:
        return ""
    if service.overflow_mode == apprise.OverflowMode.UPSTREAM:
        service.overflow_mode = apprise.OverflowMode.TRUNCATE
    if isinstance(service, NotifyNtfy):
        service.body_maxlen = _NTFY_BYTES
    if not re.search(r"[?&]rto=", url):
        service.socket_read_timeout = max(service.socket_read_timeout, ANSWER_S)
    body, fits = message["body"], functools.partial(_fits, service, message["title"])
    if message.get("parts") and not fits(body):
        body = Parts(**message["parts"]).body(fits)
    failure = _Failure()
    apprise.logger.addHandler(failure)
    is_sent = apprise.Apprise(service, asset=asset).notify(
        title=message["title"],
        body=body,
        notify_type=message["kind"],
        body_format="text",
    )
    return "" if is_sent else failure.reason or Refused("the server did not accept the message")


def _fits(service: apprise.NotifyBase, title: str, body: str) -> bool:
    """Return whether apprise sends all of a body. It measures the text with its markup."""
    if service.overflow_mode == apprise.OverflowMode.SPLIT:
        return True
    has_title = service.title_maxlen <= 0 or service.overflow_amalgamate_title
    text = f"{title}\n{body}" if has_title else body
    markup = service.resolve_format("text")
    marked = convert_between(apprise.NotifyFormat.TEXT, markup, text)  # type: ignore[no-untyped-call]
    # apprise cuts the text again after it has translated the markup for a service like Google Chat.
    length = max(len(marked), len(service.dialect_convert(marked, markup)))
    if isinstance(service, NotifyNtfy):
        length = len(marked.encode(errors="replace"))
    if has_title:
        length += _TITLE_MARKUP
    return bool(length <= service.body_maxlen)


class _Failure(logging.Handler):
    """Finds the reason for a failure. apprise logs errors while it handles them."""

    reason = ""

    @override
    def emit(self, record: logging.LogRecord) -> None:
        if record.levelno >= logging.WARNING and not self.reason:
            status = _HTTP_STATUS.search(record.getMessage())
            self.reason = _http_reason(status[1]) if status else _reason(sys.exception())


def _http_reason(status: str) -> str:
    reason = f"the server answers HTTP {status}"
    return reason if status in _OUTAGES else Refused(reason)


def _reason(error: BaseException | None) -> str:
    match error:
        case None:
            return ""
        case ssl.SSLCertVerificationError():
            return f"the certificate is not trusted: {error.verify_message}"
        case smtplib.SMTPAuthenticationError():
            return "the mail server refuses the user or password"
        case smtplib.SMTPRecipientsRefused():
            return "the mail server refuses the recipient"
        case smtplib.SMTPNotSupportedError():
            return "the mail server does not offer STARTTLS or a login"
        case smtplib.SMTPResponseException():
            reason = f"the mail server answers {error.smtp_code}"
            return Refused(reason) if error.smtp_code >= 500 else reason
        case TimeoutError():
            return "the server does not answer"
        case OSError(errno=int(), strerror=str() as text):
            return text
        case _:
            return _reason(error.__cause__ or error.__context__)


if __name__ == "__main__":
    main()
