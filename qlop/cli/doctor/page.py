"""Check the port and the certificate with which people reach the page."""

from qlop.adapters.settings.settings import Settings
from qlop.cli.client import find_page
from qlop.daemon.web.page_address import PageAddress
from qlop.model.messages.check_result import CheckResult, failure, passed, warning
from qlop.model.times.local_time import utc_text


def check(settings: Settings) -> list[CheckResult]:
    """Return the results, if HTTPS is set up."""
    served = find_page.from_daemon(settings.socket_file)
    if served is not None and served.https is not None:
        return _results(served)  # Root can read a key that the daemon can't.
    results = _results(find_page.from_files(settings.web))
    if served is not None and settings.web.https_listen is not None:
        results.append(warning(find_page.NOT_SERVED, find_page.RESTART))
    return results


def _results(address: PageAddress) -> list[CheckResult]:
    if address.certificate is None:
        return [failure(problem.message, problem.hint) for problem in address.warnings]
    if address.warnings:
        return [warning(problem.message, problem.hint) for problem in address.warnings]
    text = (
        f"The certificate for {address.urls()[0]} is valid until"
        f" {utc_text(address.certificate.expires_at)}. SHA-256: {address.certificate.fingerprint}"
    )
    return [passed(text)]
