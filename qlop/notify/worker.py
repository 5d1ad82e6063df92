"""Send one message with apprise: ``python -m`` this module. No other file imports apprise.

The request is JSON on the standard input. The output is the reason for a failure. It never quotes
apprise or the server, because their texts may contain parts of the URL.
"""

import contextlib
import json
import logging
import os
import re
import smtplib
import ssl
import sys
from collections.abc import Mapping

import apprise
from typing_extensions import override

_HTTP_STATUS = re.compile(r"error=([1-5]\d\d)\b")


def main() -> None:
    """Carry out the request."""
    request = json.load(sys.stdin)
    if authorities := ssl.get_default_verify_paths().cafile:
        # Otherwise requests would ignore a private CA that is installed on this machine.
        os.environ.setdefault("REQUESTS_CA_BUNDLE", authorities)
    with contextlib.redirect_stdout(sys.stderr):
        failure = send(request["url"], request["message"])
    sys.stdout.write(failure)


def send(url: str, message: Mapping[str, str] | None) -> str:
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
    failure = _Failure()
    apprise.logger.addHandler(failure)
    is_sent = apprise.Apprise(service, asset=asset).notify(
        title=message["title"],
        body=message["body"],
        notify_type=message["kind"],
        body_format="text",
    )
    return "" if is_sent else failure.reason or "the server did not accept the message"


class _Failure(logging.Handler):
    """Finds the reason for a failure. apprise logs errors while it handles them."""

    reason = ""

    @override
    def emit(self, record: logging.LogRecord) -> None:
        if record.levelno >= logging.WARNING and not self.reason:
            status = _HTTP_STATUS.search(record.getMessage())
            self.reason = (
                f"the server answers HTTP {status[1]}" if status else _reason(sys.exception())
            )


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
            return f"the mail server answers {error.smtp_code}"
        case TimeoutError():
            return "the server does not answer"
        case OSError(errno=int(), strerror=str() as text):
            return text
        case _:
            return _reason(error.__cause__ or error.__context__)


if __name__ == "__main__":
    main()
