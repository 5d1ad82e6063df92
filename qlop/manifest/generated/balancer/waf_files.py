"""Generate the files of nginx and ModSecurity in the guests of a load balancer.

HAProxy sends a request to nginx, and nginx sends it back. So only HAProxy chooses servers and
repeats reads. There is no way around nginx: if it is down, clients get the status 503.
"""

import json
from collections.abc import Iterator, Mapping
from hashlib import sha256

from qlop.manifest.generated import packages
from qlop.manifest.schema.features.gateways import WafException, WafPart
from qlop.model.features import gateways
from qlop.model.features.files import NEW_FILE, DesiredFile

NGINX_PORT, RETURN_PORT = 8410, 8411

_PACKAGES = ("libnginx-mod-http-modsecurity", "modsecurity-crs", "nginx", "python3")
_FIELDS_MAX = 1000
_CONTENT_TYPES = (
    "application/x-www-form-urlencoded", "multipart/form-data", "multipart/related", "text/xml",
    "application/xml", "application/soap+xml", "application/fhir+xml", "application/json",
    "application/fhir+json", "application/json-patch+json",
)  # fmt: skip

_TOO_LARGE = {
    "client_ip": "$remote_addr",
    "host_ip": "$server_addr",
    "request": {"method": "$request_method", "uri": "$request_uri"},
    "producer": {"secrules_engine": "Enabled"},
    "messages": [{"details": {"ruleId": gateways.TOO_LARGE, "data": ""}}],
}
"""nginx refuses a large body before ModSecurity sees it. It logs this in the same format."""

_MAIN = f"""\
load_module /usr/lib/nginx/modules/ngx_http_modsecurity_module.so;
daemon off;
user www-data;
pid /run/qlop-waf.pid;
worker_processes auto;
worker_rlimit_nofile 16384;
pcre_jit on;
# Messages of all other levels quote the request.
error_log stderr emerg;
events {{ worker_connections 4096; }}
http {{
  map $status:$upstream_status $is_too_large {{ 413: 1; }}
  log_format too_large escape=json '{json.dumps({"transaction": _TOO_LARGE})}';
  access_log /dev/stdout too_large if=$is_too_large;
  server_tokens off;
  set_real_ip_from 127.0.0.0/8;
  real_ip_header X-Forwarded-For;
  ignore_invalid_headers off;
  large_client_header_buffers 4 32k;
  client_body_buffer_size 1m;
  map $http_upgrade $websocket {{ websocket websocket; }}
  map $http_upgrade $next_connection {{ websocket upgrade; default close; }}
  proxy_http_version 1.1;
  proxy_set_header Host $http_host;
  proxy_set_header Upgrade $websocket;
  proxy_set_header Connection $next_connection;
  proxy_redirect off;
  proxy_buffering off;
  proxy_buffer_size 32k;
  proxy_buffers 4 32k;
  proxy_next_upstream off;
  # The time limits are those of HAProxy.
  proxy_read_timeout 1d;
  proxy_send_timeout 1d;
  include {packages.FOLDER}/waf/*.conf;
}}
"""
"""While nginx receives a body of more than 1 MiB, the data is in a temporary file."""

_QUIET, _REFUSE = "phase:1,pass,nolog", "phase:2,deny,log,auditlog,status:403"
_TYPE = "SecRule REQUEST_HEADERS:Content-Type"
_RULES = f"""\
SecRequestBodyAccess On
SecRequestBodyNoFilesLimit 1048576
SecRequestBodyJsonDepthLimit 512
SecArgumentsLimit {_FIELDS_MAX}
SecResponseBodyAccess Off
SecUnicodeMapFile /etc/nginx/unicode.mapping 20127
SecAuditEngine RelevantOnly
SecAuditLogRelevantStatus "^403"
SecAuditLogFormat JSON
SecAuditLogParts ABHZ
SecAuditLogType Serial
SecAuditLog /dev/stdout
{_TYPE} "@rx (?i)^[^;]*[/+]xml *(?:;|$)" "id:10,{_QUIET},ctl:requestBodyProcessor=XML"
{_TYPE} "@rx (?i)^[^;]*[/+]json *(?:;|$)" "id:11,{_QUIET},ctl:requestBodyProcessor=JSON"
SecAction "id:12,{_QUIET},setvar:'tx.allowed_methods=GET HEAD POST PUT PATCH DELETE OPTIONS'"
SecAction "id:13,{_QUIET},setvar:'tx.allowed_request_content_type=|{"| |".join(_CONTENT_TYPES)}|'"
SecRule REQBODY_ERROR "!@eq 0" "id:{gateways.UNREADABLE},{_REFUSE}"
SecRule MULTIPART_STRICT_ERROR "!@eq 0" "id:{gateways.BAD_UPLOAD},{_REFUSE}"
SecRule &ARGS "@ge {_FIELDS_MAX}" "id:{gateways.TOO_MANY_FIELDS},{_REFUSE}"
Include /etc/modsecurity/crs/crs-setup.conf
Include /usr/share/modsecurity-crs/rules/REQUEST-*.conf
"""

_UNIT = f"""\
[Unit]
Description=Web application firewall of qlop
After=network.target
Before=haproxy.service keepalived.service
StartLimitIntervalSec=0

[Service]
ExecStart={" ".join(packages.command_of("waf", "run"))}
ExecReload=/bin/sh -c 'kill -HUP $MAINPID'
Restart=always
RestartSec=1

[Install]
WantedBy=multi-user.target
"""


def address_of(service: str) -> str:
    """Return the loopback address of a service. Other services don't change it."""
    digest = sha256(service.encode()).digest()
    return f"127.{1 + digest[0] % 254}.{digest[1]}.{digest[2]}"


def files(services: Mapping[str, WafPart]) -> Iterator[DesiredFile]:
    """Yield the files for these services. They must be written before those of HAProxy.

    Each service has its own file. It stays when the firewall is removed from the manifest, because
    HAProxy uses it for a moment longer.
    """
    if not services:
        return
    apply = packages.command_of("waf", "apply")
    yield packages.packages("waf", _PACKAGES, masked=["nginx"])
    yield from packages.program("waf")
    yield DesiredFile(path=f"{packages.FOLDER}/waf.rules", content=_RULES, apply=apply)
    yield DesiredFile(path=f"{packages.FOLDER}/waf.conf", content=_MAIN, apply=apply)
    for name, part in sorted(services.items()):
        yield DesiredFile(
            path=gateways.SERVICE_FILE.format(name),
            content=_server(name, part),
            check=packages.command_of("waf", "check", NEW_FILE),
            apply=apply,
        )
    yield packages.unit("qlop-waf.service", _UNIT)
    yield packages.started("waf")


def _server(name: str, part: WafPart) -> str:
    address = address_of(name)
    rules = "\n  ".join(f"modsecurity_rules '{rule}';" for rule in _rules(part))
    version = sha256(rules.encode()).hexdigest()[:12]
    return f"""\
# service {name} {address}:{NGINX_PORT} {part.mode} {version}
server {{
  listen {address}:{NGINX_PORT} default_server;
  client_max_body_size {part.max_body or gateways.DEFAULT_BODY_BYTES};
  modsecurity on;
  {rules}
  # The module never frees a chunked body that is too large. So nginx first reads such a body
  # alone, and sends the request to itself with a length.
  if ($http_transfer_encoding) {{ rewrite ^ /.qlop-chunked last; }}
  location = /.qlop-chunked {{
    internal;
    modsecurity off;
    proxy_pass http://{address}:{NGINX_PORT}$request_uri;
  }}
  location = /.qlop-waf-test {{ add_header Qlop-Version {version} always; empty_gif; }}
  location / {{ proxy_pass http://{address}:{RETURN_PORT}; }}
}}
"""


def _rules(part: WafPart) -> Iterator[str]:
    yield f"SecRuleEngine {'On' if part.mode == 'block' else 'DetectionOnly'}"
    yield f"SecRequestBodyLimit {part.max_body or gateways.DEFAULT_BODY_BYTES}"
    yield f'SecAction "id:20,phase:1,pass,nolog,setvar:tx.paranoia_level={part.paranoia}"'
    for number, exception in enumerate(part.exceptions or (), start=100):
        yield _exception(number, exception)
    yield f"Include {packages.FOLDER}/waf.rules"


def _exception(number: int, part: WafException) -> str:
    """Return the rule for an exception. It never applies to a path such as ``/notes/../login``."""
    if part.field and part.rules:
        actions = [f"ruleRemoveTargetById={rule};ARGS:{part.field}" for rule in part.rules]
    elif part.field:
        actions = [f"ruleRemoveTargetByTag=OWASP_CRS;ARGS:{part.field}"]
    else:
        actions = [f"ruleRemoveById={rule}" for rule in part.rules or ()] or ["ruleEngine=Off"]
    path = part.path.rstrip("/").replace(".", "[.]")
    pattern = f"^(?![^?]*(?:[.]|%2[eE]){{2}}){path}(?:[/?]|$)"
    return f'SecRule REQUEST_URI_RAW "@rx {pattern}" "id:{number},phase:1,pass,nolog,ctl:{",ctl:".join(actions)}"'
