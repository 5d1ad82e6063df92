"""Write the configuration of HAProxy 2.6 and later.

It has empty slots instead of servers. So replicas come and go without a reload. One action sets all
servers, because HAProxy forgets changes on its socket at a reload.
"""

from collections.abc import Iterator, Sequence
from datetime import timedelta

from qlop.manifest.generated.balancer import waf_files
from qlop.manifest.generated.balancer.published import HTTP_PORT, HTTPS_PORT, Published
from qlop.model.features.balancer import (
    ANSWER_HEADER,
    CHALLENGE_PORT,
    CLIENTS_KEPT,
    CONFIG_FILE,
    OWN_ADDRESS,
    REPLICA,
    REQUEST_NOTE,
    RESERVE,
    SLOT_HOST,
    SOCKET,
    STATE_FILE,
    STATUS_PORT,
)
from qlop.model.features.files import NEW_FILE, DesiredFile

SLOTS = 16
"""The number of slots of a service is a multiple of this."""

_PROCESS = f"$(echo 'show info' | socat - UNIX-CONNECT:{SOCKET} 2> /dev/null | grep '^Pid:')"
RELOAD = f"""\
old="{_PROCESS}"
systemctl reload-or-restart haproxy || exit 1
for pause in 0.1 0.2 0.5 1 1 2 2 4 4; do
  sleep $pause
  new="{_PROCESS}"
  if test -n "$new" && test "$new" != "$old"; then exit 0; fi
done
echo 'HAProxy did not start a new process. Is a port in use? See: journalctl -u haproxy'
exit 1"""
"""systemd only sends a signal. It also reports success if HAProxy can't open a port."""

_CHECK = """\
haproxy -c -f "$1" > /dev/null 2>&1 || { haproxy -c -f "$1" 2>&1 | grep ALERT; exit 1; }
for port in $2; do
  if ! grep -qs "bind .*:$port"'\\b' "$3" && ss -Hltnp "sport = :$port" | grep .; then
    echo "Another program uses port $port."; exit 1
  fi
done"""
"""If HAProxy can't open one port during a reload, it also loses the ports that it had."""

_IS_TEST = f"{{ src {OWN_ADDRESS} }}"

_GLOBAL = f"""\
{REQUEST_NOTE}
global
  log /dev/log local0 notice
  chroot /var/lib/haproxy
  user haproxy
  group haproxy
  stats socket {SOCKET} mode 600 level admin
  server-state-file {STATE_FILE}
  ssl-default-bind-options ssl-min-ver TLSv1.2

defaults
  mode http
  log global
  option idle-close-on-response
  load-server-state-from-file global
  timeout connect 2s
  timeout client 1m
  timeout http-request 30s
  timeout server 1m
  timeout check 5s
  retries 3
  option redispatch 1

frontend qlop.status
  bind :{STATUS_PORT}
  monitor-uri /healthz
  http-request set-uri /metrics?no-maint if {{ path /metrics }}
  http-request use-service prometheus-exporter if {{ path /metrics }}
  http-request return status 404
"""


def config_file(services: Sequence[Published], challenged: Sequence[str]) -> DesiredFile:
    """Return haproxy.cfg. ``challenged`` are the addresses that answer challenges of ACME."""
    sections = [_frontend(port, services, challenged) for port in ports(services, challenged)]
    for one in services:
        sections.append(_backend(one))
        if one.protocol != "tcp":
            sections += _write_path(one)
        if one.spec.waf:
            sections += _waf_path(one)
    if challenged:
        sections.append(_challenge_backend(challenged))
    if restricted := [one for one in services if one.converted.service.access]:
        sections += _client_tables(restricted)
    folders = [one.acme_folder for one in services if one.acme_folder]
    return DesiredFile(
        path=CONFIG_FILE,
        content=_GLOBAL
        + "".join(_waf_health(services))
        + "".join("\n" + "\n  ".join(lines) + "\n" for lines in sections),
        prepare=("mkdir", "-p", *folders) if folders else (),
        check=(
            "sh",
            "-c",
            _CHECK,
            "qlop",
            NEW_FILE,
            " ".join(map(str, ports(services, challenged))),
            CONFIG_FILE,
        ),
        apply=("sh", "-c", RELOAD),
    )


def allow_files(services: Sequence[Published]) -> Iterator[DesiredFile]:
    """Yield the lists of allowed addresses, empty. The planner fills in the approved ones."""
    for one in services:
        if one.converted.service.access is not None:
            script = f"grep -qF {one.route.allow_file} {CONFIG_FILE} || exit 0\n{RELOAD}"
            yield DesiredFile(path=one.route.allow_file, content="", apply=("sh", "-c", script))


def ports(services: Sequence[Published], challenged: Sequence[str]) -> tuple[int, ...]:
    """Return the ports for clients. Port 80 also redirects to HTTPS, and answers challenges."""
    found = {one.route.listen for one in services}
    needs_http = challenged or any(map(_is_redirected, services))
    return tuple(sorted(found | {HTTP_PORT} if needs_http else found))


def _is_redirected(one: Published) -> bool:
    return one.protocol == "https" and one.route.listen == HTTPS_PORT


def _frontend(
    port: int, services: Sequence[Published], challenged: Sequence[str]
) -> Iterator[str]:
    own = [one for one in services if one.route.listen == port]
    protocol = own[0].protocol if own else "http"
    yield f"frontend port.{port}"
    yield f"bind :{port}{_tls_options(own) if protocol == 'https' else ''}"
    if protocol == "tcp":
        yield from ("mode tcp", "no option idle-close-on-response")
        yield f"timeout client {_timeout(own[0])}"
        yield from _restrictions(own, "tcp-request connection", "reject")
        yield f"default_backend {own[0].route.service}"
        return
    # `set-header` drops what the client has sent, so nobody can claim another address.
    yield "http-request set-header X-Forwarded-For %[src]"
    yield f"http-request set-header X-Forwarded-Proto {protocol}"
    is_challenged = port == HTTP_PORT and challenged
    if is_challenged:
        yield "acl challenge path_beg /.well-known/acme-challenge/"
        yield "http-request allow if challenge"
    hosts = {one.route.host for one in own}
    if port == HTTP_PORT:
        for one in services:
            if _is_redirected(one) and one.route.host not in hosts:
                yield f"http-request redirect scheme https code 308 if {_is_host(one)}"
    yield from _restrictions(own, "http-request", "deny")
    if is_challenged:
        yield "use_backend qlop.acme if challenge"
    for one in sorted(own, key=lambda one: not one.route.host):
        yield from _choice(one)


def _restrictions(services: Sequence[Published], rule: str, refusal: str) -> Iterator[str]:
    """Yield the rules of a port that remember clients, and refuse those that are not allowed."""
    no_host = " ".join(f"!{_is_host(one)}" for one in services if one.route.host) or "TRUE"
    for one in services:
        if one.converted.service.access is not None:
            chosen = f"{_is_host(one) if one.route.host else no_host} !{_IS_TEST}"
            yield f"{rule} track-sc2 src table {one.route.client_table} if {chosen}"
            yield f"{rule} {refusal} if {chosen} !{{ src -f {one.route.allow_file} }}"


def _client_tables(services: Sequence[Published]) -> Iterator[Iterator[str]]:
    """Yield the sections for the tables of clients. At a reload, the old process hands them over."""
    tables = (
        f"table {one.route.service} type ip size 20k expire {CLIENTS_KEPT.days}d store conn_cnt"
        for one in services
    )
    yield iter(("global", "localpeer local"))
    yield iter(("peers qlop", "peer local abns@qlop-tables", *tables))


def _choice(one: Published) -> Iterator[str]:
    name, condition = one.route.service, _is_host(one)
    if (
        not one.spec.waf
    ):  # With a firewall, reads use the backend for writes, which leads to nginx.
        yield f"use_backend {name} if METH_GET {condition}"  # METH_GET includes HEAD.
    yield f"use_backend {name}.writes if {condition}"


def _is_host(one: Published) -> str:
    return f"{{ req.hdr(host),field(1,:) -i {one.route.host} }}" if one.route.host else "TRUE"


def _tls_options(services: Sequence[Published]) -> str:
    """Return the options of ``bind``. A folder of ACME is empty at first: this needs strict-sni."""
    strict = " strict-sni" if all(one.acme_folder for one in services) else ""
    files = "".join(f" crt {one.acme_folder or one.route.certificate}" for one in services)
    return f" ssl alpn h2,http/1.1{strict}{files}"


def _timeout(one: Published) -> str:
    usual = timedelta(hours=8) if one.protocol == "tcp" else timedelta(minutes=5)
    return f"{(one.spec.timeout or usual).total_seconds():.0f}s"


def _backend(one: Published) -> Iterator[str]:
    route, check = one.route, one.check
    yield f"backend {route.service}"
    if one.protocol == "tcp":
        yield "mode tcp"
    else:
        yield "retry-on conn-failure empty-response"
        yield "http-request disable-l7-retry unless METH_GET"
        yield "timeout tunnel 1h"
        yield f"http-response set-header {ANSWER_HEADER} 1 if {_IS_TEST}"
    yield from (
        ("balance source", "hash-type consistent") if one.spec.sticky else ("balance roundrobin",)
    )
    yield f"timeout server {_timeout(one)}"
    # A VM that loses its power closes no connection.
    yield from ("option srvtcpka", "srvtcpka-idle 5s", "srvtcpka-intvl 5s", "option allbackups")
    if check is not None:
        host = check.host or route.host or route.service
        is_elsewhere = route.check_port != route.port
        yield "option httpchk"
        yield from [f"http-check connect port {route.check_port}"] if is_elsewhere else ()
        yield f"http-check send meth GET uri '{check.path}' ver HTTP/1.1 hdr Host '{host}'"
        yield f"http-check expect status {check.lowest}-{check.highest}"
        # A server is up only if the port that gets the requests is open too.
        yield from ["http-check connect"] if is_elsewhere else ()
    yield "default-server init-addr last,0.0.0.0 tcp-ut 20s inter 2s fastinter 500ms"
    yield from one.spec.haproxy or ()
    slots = f"{(len(one.converted.guests) // SLOTS + 1) * SLOTS} {SLOT_HOST}:{route.port} disabled"
    yield f"server-template {REPLICA} {slots} check"
    yield f"server-template {RESERVE} {slots} backup"


def _write_path(one: Published) -> Iterator[Iterator[str]]:
    """Yield two sections that give each request except GET and HEAD a new connection.

    If a server dies during a later request of a connection, HAProxy closes the client's connection
    without an answer. Browsers then send the request again, also a POST. The first request of a
    connection gets the status 502 instead.
    """
    name, timeout = one.route.service, _timeout(one)
    tunnel = ["timeout tunnel 1h"] if one.spec.waf else []
    socket = f"abns@qlop.{name}"
    options = ("option http-server-close", "http-reuse never", f"timeout server {timeout}")
    yield iter(
        (f"backend {name}.writes", *options, *tunnel, f"server local {socket} send-proxy-v2")
    )
    to = f"{name}.waf" if one.spec.waf else name
    yield iter((f"frontend {name}.once", f"bind {socket} accept-proxy", f"default_backend {to}"))


def _waf_path(one: Published) -> Iterator[Iterator[str]]:
    """Yield the section that sends all requests to nginx, and the one to which they return."""
    name, address = one.route.service, waf_files.address_of(one.route.service)
    limits = (f"timeout server {_timeout(one)}", "timeout tunnel 1h")
    server = f"server nginx {address}:{waf_files.NGINX_PORT} check inter 1s rise 1"
    yield iter(
        (f"backend {name}.waf", "option http-server-close", "http-reuse never", *limits, server)
    )
    bind, client = (
        f"bind {address}:{waf_files.RETURN_PORT}",
        "http-request set-src hdr(X-Forwarded-For)",
    )
    yield iter((f"frontend {name}.checked", bind, client, f"default_backend {name}"))


def _waf_health(services: Sequence[Published]) -> Iterator[str]:
    """Yield the last lines of ``qlop.status``. A guest without nginx gives up the shared address."""
    for one in services:
        if one.spec.waf:
            yield f"  monitor fail if {{ nbsrv({one.route.service}.waf) eq 0 }}\n"


def _challenge_backend(addresses: Sequence[str]) -> Iterator[str]:
    """Yield the section that looks for the answer to a challenge in each guest of the balancer."""
    yield from (
        "backend qlop.acme",
        "balance roundrobin",
        "retries 10",
        "retry-on conn-failure 404",
    )
    for index, address in enumerate(addresses, start=1):
        yield f"server guest-{index} {address}:{CHALLENGE_PORT}"
