"""Write the files that bring certificates to a load balancer.

With ACME, each guest gets its own certificates. So no key leaves a guest, and the renewal does not
depend on qlop.
"""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from hashlib import sha256

from qlop.manifest.convert import secrets
from qlop.manifest.generated import packages
from qlop.manifest.generated.balancer.haproxy import RELOAD
from qlop.manifest.generated.balancer.published import CERTIFICATES, Published
from qlop.manifest.schema.features.balancer import Acme
from qlop.model.features.balancer import CHALLENGE_PORT, CONFIG_FILE
from qlop.model.features.files import NEW_FILE, DesiredFile

ACME_UNIT = "qlop-acme.service"
LETS_ENCRYPT = "https://acme-v02.api.letsencrypt.org/directory"

_SCRIPT, _ENVIRONMENT, _CA = (f"{packages.FOLDER}/acme.{end}" for end in ("sh", "env", "crt"))

_CHECK = f"""\
openssl x509 -in "$1" -noout || exit 1
key=$(openssl pkey -in "$1" -passin pass: -pubout)
test "$key" = "$(openssl x509 -in "$1" -noout -pubkey)" || exit 1
if openssl x509 -in "$1" -noout -checkhost "$2" | grep -q NOT; then exit 1; fi
if test -e "$3" || grep -qsF " $2 }}" {CONFIG_FILE}; then
  openssl x509 -in "$1" -noout -checkend 0
fi"""
"""A host in use gets no expired certificate. In a new guest, one must not block other services."""

_UNIT = f"""\
[Unit]
Description=Certificates of the load balancer
After=network-online.target haproxy.service

[Service]
EnvironmentFile=-{_ENVIRONMENT}
ExecStart=/bin/sh {_SCRIPT}
Restart=always
RestartSec=1800

[Install]
WantedBy=multi-user.target
"""
"""With two attempts in each run, this stays below the limit of Let's Encrypt: 5 failures an hour."""

_RENEW = f"""\
umask 077
seconds() {{ date +%s -d "$(openssl x509 -in "$own.crt" -noout "$1" | cut -d = -f 2)"; }}
is_fresh() {{
  test -s "$own.crt" && test -s "$own.pem" || return 1
  openssl x509 -in "$own.crt" -noout -checkend $(( ($(seconds -enddate) - $(seconds -startdate)) / 3 ))
}}
for host in $hosts; do
  own="$store/certificates/$host" folder="{CERTIFICATES}/$host"
  grep -qF "$folder" {CONFIG_FILE} || continue
  is_fresh > /dev/null || order || {{ sleep 10; order; }} || continue
  cmp -s "$own.pem" "$folder/acme.pem" && continue
  openssl pkey -in "$own.pem" -noout && cp "$own.pem" "$folder.new" && sync "$folder.new" &&
    mv "$folder.new" "$folder/acme.pem" && touch "$store/changed"
done
if test -e "$store/changed"; then systemctl reload haproxy && rm "$store/changed"; fi
"""
"""A certificate is renewed in the last third of its time."""


def secret_files(
    services: Sequence[Published], files: Mapping[str, bytes]
) -> Iterator[DesiredFile]:
    """Yield the certificates that are secrets. ``files`` are the encrypted files by name."""
    for one in services:
        tls, path = one.spec.tls, one.route.certificate
        if tls is not None and not tls.acme:
            yield DesiredFile(
                path=path,
                content=f"{secrets.placeholder(tls, files)}\n",
                secrets=(secrets.reference_of(tls),),
                mode="0600",
                check=("sh", "-c", _CHECK, "qlop", NEW_FILE, one.route.host, path),
                apply=("sh", "-c", f"grep -q {path} {CONFIG_FILE} || exit 0\n{RELOAD}"),
            )


def acme_files(
    acme: Acme, services: Sequence[Published], files: Mapping[str, bytes]
) -> Iterator[DesiredFile]:
    """Yield the unit that orders and renews certificates, with its files."""
    directory, again = acme.directory or LETS_ENCRYPT, ("systemctl", "try-restart", ACME_UNIT)
    words = ["lego", "--accept-tos", "--pem", "--email", acme.email, "--server", directory]
    yield packages.unit(ACME_UNIT, _UNIT)
    if acme.ca_certificate:
        words = ["env", f"LEGO_CA_CERTIFICATES={_CA}", *words]
        yield DesiredFile(path=_CA, content=acme.ca_certificate, apply=again)
    if acme.dns is None:
        words += ["--http", "--http.port", f":{CHALLENGE_PORT}"]
    else:
        words += ["--dns", acme.dns.provider]
        if acme.dns.resolver:
            words += ["--dns.resolvers", acme.dns.resolver]
        if not acme.dns.check_propagation:
            words.append("--dns.disable-cp")
        yield DesiredFile(
            path=_ENVIRONMENT,
            content=f"{secrets.placeholder(acme.dns.credentials, files)}\n",
            secrets=(secrets.reference_of(acme.dns.credentials),),
            mode="0600",
            apply=again,
        )
    hosts = " ".join(sorted({one.route.host for one in services if one.acme_folder}))
    settings = (
        f"hosts='{hosts}'\n"
        # Another CA has another folder, so certificates of a test CA are replaced at once.
        f"store=/var/lib/qlop-acme/{sha256(directory.encode()).hexdigest()[:12]}\n"
        f'order() {{ {shlex.join(words)} --path "$store" --domains "$host" run; }}\n'
    )
    yield DesiredFile(path=_SCRIPT, content=settings + _RENEW, apply=again)
