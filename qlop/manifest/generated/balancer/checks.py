"""Check load balancers and published services."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from difflib import get_close_matches
from ipaddress import IPv4Interface, ip_address

from qlop.manifest.checks.secrets import check_use
from qlop.manifest.convert.converted import Converted
from qlop.manifest.generated.balancer.published import HTTP_PORT, KIND, Published
from qlop.manifest.generated.balancer.waf_files import NGINX_PORT, RETURN_PORT
from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema.features.balancer import BalancerSettings
from qlop.manifest.schema.validate import Entry
from qlop.model.desired.contact_address import static_address
from qlop.model.features.balancer import CHALLENGE_PORT, STATUS_PORT
from qlop.model.messages.finding import Finding

SERVERS_MAX = 100
"""The command that sets all servers must fit into one request to PVE."""

_OWN_PORTS = frozenset({22, CHALLENGE_PORT, STATUS_PORT, NGINX_PORT, RETURN_PORT})
_FIXED = "write an address in networks, such as 10.0.20.1{index}/24"


def check_references(entries: Iterable[Entry], services: Iterable[Converted]) -> Iterator[Finding]:
    """Yield the published services without exactly one load balancer."""
    names = sorted({entry.name for entry in entries if entry.kind == KIND})
    hint = f"write balancer: {' or '.join(names)}" if names else f"add a document of kind {KIND}"
    for one in services:
        if one.publish is None:
            continue
        if one.service.name in names:
            message = "a load balancer can't be published"
            yield one.origins.error(("publish",), "contradiction", message, "remove publish")
        elif one.publish.balancer is None and len(names) > 1:
            yield one.origins.error(("publish",), "missing", "there are several balancers", hint)
        elif not names or one.publish.balancer not in {None, *names}:
            yield one.origins.error(("publish",), "missing", "the balancer was not found", hint)


def check_balancer(
    origins: ValueOrigins,
    spec: BalancerSettings,
    converted: Converted,
    secrets: Mapping[str, bytes],
) -> Iterator[Finding]:
    """Yield the errors in the document of a load balancer."""
    if spec.acme is not None and spec.acme.dns is not None:
        path = ("acme", "dns", "credentials")
        yield from check_use(origins, path, spec.acme.dns.credentials, secrets)
        if (provider := spec.acme.dns.provider) not in DNS_PROVIDERS:
            message = f"Debian's lego does not have the DNS provider {provider}"
            hint = provider_hint(provider)
            yield origins.error(("acme", "dns", "provider"), "unknown-provider", message, hint)
    addresses = [static_address(guest) for guest in converted.guests]
    if not all(addresses):
        yield origins.error(("guest",), "missing", "the guests need fixed addresses", _FIXED)
    elif spec.address is None and len(addresses) > 1:
        hint = "write address with a free address of their network, such as 10.0.20.10/24"
        yield origins.error((), "missing", "several guests need a shared address", hint)
    elif spec.address is not None and (problem := _address_problem(spec.address, addresses)):
        yield origins.error(("address",), "contradiction", *problem)


def _address_problem(text: str, addresses: Sequence[str]) -> tuple[str, str] | None:
    try:
        shared = IPv4Interface(text)
    except ValueError:
        return f"'{text}' is not a valid address", "write an address such as 10.0.20.10/24"
    if len(addresses) == 1:
        return "one guest needs no shared address", "remove address, or write replicas: 2"
    is_near = all(ip_address(one) in shared.network for one in addresses)
    if not is_near or shared.ip in {shared.network[0], shared.network[-1]}:
        return (
            f"{text} is not a host in the network of {addresses[0]}",
            "use a free address in that network",
        )
    return None


def check_published(
    spec: BalancerSettings, services: Sequence[Published], secrets: Mapping[str, bytes]
) -> Iterator[Finding]:
    """Yield the errors in the services of one load balancer."""
    for position, one in enumerate(services):
        origins, tls = one.converted.origins, one.spec.tls
        for message, hint in (*_problems(spec, one), *_conflicts(one, services[:position])):
            yield origins.error(("publish",), "contradiction", message, hint)
        if tls is not None and not tls.acme:
            yield from check_use(origins, ("publish", "tls"), tls, secrets)
    if sum(len(one.converted.guests) for one in services) > SERVERS_MAX:
        message, hint = f"the balancer has more than {SERVERS_MAX} servers", f"add another {KIND}"
        yield services[-1].converted.origins.error(("publish",), "too-large", message, hint)


def _problems(spec: BalancerSettings, one: Published) -> Iterator[tuple[str, str]]:
    tls, listen = one.spec.tls, one.route.listen
    if not all(map(static_address, one.converted.guests)):
        yield "a published service needs fixed addresses", _FIXED
    if one.protocol == "tcp" and (tls or one.spec.host):
        yield "host and tls require protocol: http", "remove them"
    elif tls and not one.spec.host:
        yield "tls requires host", "write the name in the certificate as host"
    if one.protocol == "tcp" and one.spec.waf:
        yield "waf requires protocol: http", "remove it"
    if tls and tls.acme and (tls.secret or tls.local_secret):
        yield "tls has both acme and a secret", "remove one of them"
    if tls and tls.acme and spec.acme is None:
        yield f"the {KIND} has no acme", "write acme: {email: ADDRESS, acceptTerms: true} there"
    if listen in _OWN_PORTS or (listen == HTTP_PORT and one.protocol != "http"):
        yield f"the balancer itself uses port {listen}", "write another port as listen"


def _conflicts(one: Published, earlier: Iterable[Published]) -> Iterator[tuple[str, str]]:
    for other in (other for other in earlier if other.route.listen == one.route.listen):
        used = f"{other.route.service} uses port {one.route.listen}"
        if other.protocol != one.protocol or one.protocol == "tcp":
            yield f"{used} for {other.protocol}", "write another port as listen"
        elif other.route.host == one.route.host:
            yield f"{used} with the same host", "write another host"


# Name the DNS providers that Debian's lego 4.9 contains. Its help also lists removed ones.

DNS_PROVIDERS = frozenset({
    "allinkl", "arvancloud", "autodns", "bluecat", "checkdomain", "clouddns", "cloudns",
    "cloudxns", "conoha", "constellix", "desec", "digitalocean", "dnsmadeeasy", "dode",
    "domeneshop", "dreamhost", "duckdns", "dyn", "dynu", "easydns", "epik", "exec", "gandi",
    "gandiv5", "gcloud", "gcore", "glesys", "godaddy", "hetzner", "hostingde", "hosttech",
    "httpreq", "hurricane", "hyperone", "infomaniak", "internetbs", "inwx", "ionos", "iwantmyname",
    "joker", "lightsail", "loopia", "luadns", "mydnsjp", "mythicbeasts", "namecheap",
    "nearlyfreespeech", "netcup", "netlify", "nicmanager", "nifcloud", "njalla", "otc", "ovh",
    "pdns", "rackspace", "regru", "rfc2136", "rimuhosting", "route53", "safedns", "selectel",
    "servercow", "simply", "sonic", "stackpath", "variomedia", "vercel", "versio", "vscale",
    "vultr", "wedos", "yandex", "zoneee", "zonomi",
})  # fmt: skip


def provider_hint(name: str) -> str:
    """Return what to write instead of a provider that is not in the list."""
    close = get_close_matches(name, sorted(DNS_PROVIDERS), n=1, cutoff=0.85)
    other_ways = "use rfc2136, httpreq or exec, or remove dns so that the CA connects to port 80"
    return f"write {close[0]}, or {other_ways}" if close else other_ways
