"""Ask each endpoint on a new connection. The cycles use only one, and miss faults of the others."""

import asyncio
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.http import certificate
from qlop.adapters.pve.http.certificate import ServerCertificate
from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.pve.parsers import parse
from qlop.adapters.pve.reads.api_reads import UNAUTHORIZED
from qlop.adapters.settings.connections import ApiSettings
from qlop.adapters.settings.values import Address
from qlop.adapters.system import progress
from qlop.model.messages.finding import (
    CERTIFICATE_EXPIRES,
    ENDPOINT_REFUSED,
    Finding,
    titled_warning,
)
from qlop.model.messages.remedy import Remedy, command
from qlop.model.observed.datacenter import TokenPolicy
from qlop.model.reading import Unknown
from qlop.model.times.local_time import utc_text
from qlop.model.value_class import value_class
from qlop.ports import ErrorKind, PortError
from qlop.upkeep.cluster_clock import ClusterClock
from qlop.upkeep.early_warnings.policies import new_date, setup_again

UNUSABLE = ENDPOINT_REFUSED
EXPIRES = CERTIFICATE_EXPIRES
_MANUAL = " See docs/install.md#change-the-certificates-of-the-nodes."

TIMEOUT = timedelta(seconds=6)
"""PVE answers a wrong token after three seconds. All other answers take milliseconds."""
OWN_RENEWAL = timedelta(days=14)
ACME_RENEWAL = timedelta(days=30)
"""PVE renews a certificate so long before its end (``bin/pveupdate``)."""
NOTICE = timedelta(days=10)
"""This is shorter than both, so a renewal that works causes no warning."""
SHORT_LIFE = timedelta(days=7)
"""Only programs renew such certificates, at the latest when a third of their life is left."""

REFUSED = (
    "PVE refuses the API token: its secret is wrong, or the token or its user is disabled,"
    " expired or deleted"
)


@value_class
class Answer:
    """What one endpoint has answered. ``version`` is None if there was an ``error``."""

    endpoint: Address
    version: tuple[int, int, int] | None = None
    error: PortError | None = None
    certificate: ServerCertificate | None = None
    ending_ca: ServerCertificate | None = None
    """The certificate of the verified chain that ends first, None if that is the node's own."""

    @property
    def is_refused(self) -> bool:
        """Return whether PVE has refused the API token."""
        return self.error is not None and self.error.status == UNAUTHORIZED

    @property
    def is_denied(self) -> bool:
        """Return whether the node is online, but its certificate or the token is refused."""
        return self.is_refused or (self.error is not None and self.certificate is not None)


async def ask(
    settings: ApiSettings, endpoint: Address, clock: ClusterClock | None = None
) -> Answer:
    """Return the answer of one endpoint to a request with the API token."""
    answer = await _version(settings, endpoint, clock)
    if answer.error is None or (answer.error.kind is ErrorKind.DENIED and not answer.error.status):
        with suppress(OSError, ValueError):
            with progress.waiting():
                chain = await asyncio.to_thread(certificate.chain_of, endpoint, settings)
            first = min(chain, key=lambda link: link.expires_at)
            ending_ca = None if first is chain[0] else first
            return replace(answer, certificate=chain[0], ending_ca=ending_ca)
    return answer


async def _version(settings: ApiSettings, endpoint: Address, clock: ClusterClock | None) -> Answer:
    only = settings.model_copy(update={"endpoints": (endpoint,), "timeout": TIMEOUT})
    try:
        api = await asyncio.to_thread(ProxmoxerApi, only)  # It reads the CAs.
    except OSError as error:
        message = f"api.ca_file {settings.ca_file}: {error.strerror or error}"
        return Answer(endpoint=endpoint, error=PortError(ErrorKind.INVALID, message))
    api.on_date = clock.note if clock is not None else None
    try:
        async with asyncio.timeout(TIMEOUT.total_seconds()):
            found = parse.parse_version(await api.call(read_calls.version()))
    except PortError as error:
        return Answer(endpoint=endpoint, error=error)
    except TimeoutError:
        silent = PortError(ErrorKind.TRANSIENT, f"{endpoint.authority}: no answer in time")
        return Answer(endpoint=endpoint, error=silent)
    finally:
        api.close()
    if isinstance(found, Unknown):
        return Answer(endpoint=endpoint, error=PortError(ErrorKind.INVALID, found.reason))
    return Answer(endpoint=endpoint, version=found.value)


def warnings(answer: Answer, settings: ApiSettings, now: datetime) -> tuple[Finding, ...]:
    """Return the warning about an endpoint that is refused, or soon will be."""
    endpoint, found = answer.endpoint, answer.certificate
    ca = answer.ending_ca
    if answer.is_refused:
        detail = f"{REFUSED}."
        remedy = Remedy(
            "If the token has expired, set a new date, as root on any node: ",
            new_date(settings.token_id, TokenPolicy(), int(now.timestamp())),
            ". If other nodes accept the token, check the clock and the quorum of this node."
            " Otherwise create a new token: ",
            setup_again(endpoint, settings.token_id),
        )
    elif found is None:
        return ()
    elif answer.error is None:
        if ca is not None and ca.expires_at - now < _notice(ca):
            return _expires(endpoint, *_end_of_ca(ca, "is valid until", endpoint, settings))
        return _of_expiry(endpoint, found, settings, now)
    elif ca is not None and ca.expires_at < now:
        detail, remedy = _end_of_ca(ca, "expired at", endpoint, settings)
    else:
        detail, remedy = _distrust(endpoint, found, settings, now)
    title = f"qlop can't use {endpoint.url}"
    cause = "token" if answer.is_refused else "certificate"
    warning = titled_warning(
        UNUSABLE, subject=endpoint.authority, cause=cause, title=title, detail=detail, hint=remedy
    )
    return (warning,)


def _distrust(
    endpoint: Address, found: ServerCertificate, settings: ApiSettings, now: datetime
) -> tuple[str, Remedy]:
    """Return why these settings refuse a certificate, and the remedy."""
    if settings.fingerprints and found.fingerprint not in settings.fingerprints:
        why = "Its fingerprint is not in api.fingerprints"
    elif found.expires_at < now:
        return f"its certificate expired at {utc_text(found.expires_at)}.", _renewal(found)
    elif now < found.begins_at:
        return "its certificate is not valid yet.", Remedy("Check the clock of this machine.")
    else:
        trusted = f"api.ca_file ({settings.ca_file})" if settings.ca_file else "the system's CAs"
        why = f"qlop can't verify it for {endpoint.host} with {trusted}"
    return (
        f"its certificate is from {found.issuer}, for {', '.join(found.names) or 'no name'}. {why}.",
        Remedy(
            "If the certificate was changed on purpose, run ",
            setup_again(endpoint, settings.token_id),
            _MANUAL,
        ),
    )


def _of_expiry(
    endpoint: Address, found: ServerCertificate, settings: ApiSettings, now: datetime
) -> tuple[Finding, ...]:
    notice = _notice(found)
    detail, remedy = f"it is valid until {utc_text(found.expires_at)}.", _renewal(found)
    if settings.fingerprints:
        early = OWN_RENEWAL if found.is_of_cluster else ACME_RENEWAL
        notice = early + NOTICE
        detail += (
            f" PVE may renew it {early.days} days before that. qlop will refuse the new one,"
            " because api.fingerprints pins this one."
        )
        remedy = Remedy(remedy, " Then run ", setup_again(endpoint, settings.token_id), _MANUAL)
    if found.expires_at - now >= notice:
        return ()
    return _expires(endpoint, detail, remedy)


def _notice(certificate: ServerCertificate) -> timedelta:
    life = certificate.expires_at - certificate.begins_at
    return life / 4 if life <= SHORT_LIFE else NOTICE


def _end_of_ca(
    ca: ServerCertificate, verb: str, endpoint: Address, settings: ApiSettings
) -> tuple[str, Remedy]:
    """Return the end of a CA, and the remedy. PVE renews its own CA two years before the end."""
    step = "Get the new certificate of this CA, and install it on the nodes and here. Then run "
    if ca.is_of_cluster:
        step = "qlop has an old copy of it. To get the new one, run "
    detail = f"the certificate of its CA, {ca.subject}, {verb} {utc_text(ca.expires_at)}."
    return detail, Remedy(step, setup_again(endpoint, settings.token_id), _MANUAL)


def _expires(endpoint: Address, detail: str, remedy: Remedy) -> tuple[Finding, ...]:
    title = f"The certificate of {endpoint.url} expires"
    return (
        titled_warning(
            EXPIRES, subject=endpoint.authority, title=title, detail=detail, hint=remedy
        ),
    )


def _renewal(found: ServerCertificate) -> Remedy:
    if found.is_of_cluster:
        # pveproxy serves the old certificate until its reload, and a setup would pin that one.
        renew = command("pvecm", "updatecerts", "--force")
        reload = command("systemctl", "reload-or-restart", "pveproxy")
        return Remedy("Renew it on that node: ", renew, " and ", reload, ".")
    return Remedy("Order or upload a new one in PVE: node > System > Certificates.")
