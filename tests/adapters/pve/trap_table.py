"""The known problems of the libraries between qlop and PVE, and the code that prevents each.

``python -m tests.adapters.pve.traps`` removes this code and runs the test of the problem, which must fail.
"""

from collections.abc import Callable
from dataclasses import dataclass

from tests.breaking import Break

CLIENT = "tests/adapters/pve/http/test_client.py"
SIMULATED = "tests/adapters/pve/test_client_simulated.py"
TRAPS_FILE = "tests/adapters/pve/test_traps.py"
SESSION = "tests/adapters/pve/http/test_session.py"
LOST = "test_lost_answer_is_ambiguous_for_a_change_and_transient_for_a_read"


@dataclass(frozen=True, slots=True, kw_only=True)
class Trap:
    """A problem, the guards that prevent it, and the test that fails without them.

    If there are several guards, each is sufficient, so all are removed. If there are none, the
    standard library prevents the problem, and the test only shows this.
    """

    name: str
    guards: tuple[Break, ...]
    test: str


def _in(module: str) -> Callable[[str, str], Break]:
    return lambda rule, instead: Break(
        module=f"qlop.adapters.pve.http.{module}", rule=rule, instead=instead
    )


_adapter, _answer, _client = map(_in, ("adapter", "answer", "client"))
_session, _tls, _wire = map(_in, ("session", "tls", "wire"))

_NO_ENVIRONMENT = (
    _session("self.trust_env = False", "self.trust_env = True"),
    _session("send(request, timeout=timeout)", 'send(request, **{**_, "timeout": timeout})'),
)
_ONLY_OUR_CAS = _adapter(
    '"""Do nothing: the context verifies certificates."""',
    "super().cert_verify(conn, url, verify, cert)",
)
_NO_PROXY = _adapter(
    "self._pool or connection_from_url(str(request.url), ssl_context=self._context)",
    "super().get_connection_with_tls_context(request, verify, proxies)",
)

TRAPS = (
    Trap(
        name="proxmoxer has a timeout of 5 s, and ignores the configured one",
        guards=(_session("timeout=timeout)", "timeout=5)"),),
        test=f"{TRAPS_FILE}::test_configured_timeout_is_used",
    ),
    Trap(
        name="the timeout of a read starts again with every part of the answer",
        guards=(_tls("if self.deadline == math.inf:", "if True:"),),
        test=f"{TRAPS_FILE}::test_very_slow_answer_ends_at_the_deadline",
    ),
    Trap(
        name="a small compressed answer becomes gigabytes",
        guards=(_session("_BYTES, decode_content=False", "_BYTES, decode_content=True"),),
        test=f"{TRAPS_FILE}::test_compressed_answer_is_not_unpacked",
    ),
    Trap(
        name="an endless answer fills the memory",
        guards=(_wire("if length > BODY_BYTES_MAX:", "if False:"),),
        test=f"{TRAPS_FILE}::test_answer_that_is_too_long_is_an_error",
    ),
    Trap(
        name="PVE sends a 401 only after 3 s",
        guards=(_session(".monotonic() + timeout_s", ".monotonic() + min(2.0, timeout_s)"),),
        test=f"{SIMULATED}::test_wrong_token_is_denied",
    ),
    Trap(
        name="a body that is not JSON is returned as data",
        guards=(
            _answer(
                'if document is None or "data" not in document:',
                "if document is None:\n        return answer.body.decode()\n    if False:",
            ),
        ),
        test=f"{CLIENT}::{LOST}",
    ),
    Trap(
        name="the HTML page of a proxy is treated as an answer of PVE",
        guards=(
            _answer(
                'if "html" in answer.content_type or answer.body.lstrip()[:1] == b"<":',
                "if False:",
            ),
        ),
        test=f"{CLIENT}::{LOST}",
    ),
    Trap(
        name="a redirection is followed, with the token",
        guards=(
            _session("self.adapter.send(request, ", "super().send(request, stream=True, "),
            _adapter("response = Response()", "response = super().build_response(req, resp)"),
        ),
        test=f"{TRAPS_FILE}::test_redirection_is_not_followed",
    ),
    Trap(
        name="a redirection is treated as a success",
        guards=(_answer("if 300 <= answer.status < 400:", "if False:"),),
        test=f"{CLIENT}::{LOST}",
    ),
    Trap(
        name="proxmoxer logs parameters and answers",
        guards=(_session("logging.getLogger(name).disabled = True", "pass"),),
        test=f"{CLIENT}::test_token_is_never_logged",
    ),
    Trap(
        name="the CAs in REQUESTS_CA_BUNDLE and CURL_CA_BUNDLE are trusted",
        guards=(*_NO_ENVIRONMENT, _ONLY_OUR_CAS),
        test=f"{TRAPS_FILE}::test_ca_in_the_environment_is_not_trusted",
    ),
    Trap(
        name="the CAs that are installed with requests are trusted",
        guards=(_ONLY_OUR_CAS,),
        test=f"{TRAPS_FILE}::test_cas_of_requests_are_not_trusted",
    ),
    Trap(
        name="a proxy in the environment receives the calls",
        guards=(*_NO_ENVIRONMENT, _NO_PROXY),
        test=f"{TRAPS_FILE}::test_proxy_in_the_environment_is_not_used",
    ),
    Trap(
        name="the fingerprint of a certificate is not checked",
        guards=(_tls("if found not in pins:", "if False:"),),
        test=f"{CLIENT}::test_certificate_with_another_fingerprint_is_refused",
    ),
    Trap(
        name="the import of proxmoxer turns off warnings of urllib3 everywhere",
        guards=(_session("with warnings.catch_warnings():", "if True:"),),
        test=f"{TRAPS_FILE}::test_import_of_the_client_does_not_change_warnings",
    ),
    Trap(
        name="PVE splits a value with = ; & or a line break",
        guards=(
            _session(
                "        return _Received(super()",
                '        options["data"] = "&".join(f"{k}={v}" for k, v in (options["data"] or {}).items())\n'
                "        return _Received(Session.request(self, method, url, **options))\n"
                "        return _Received(super()",
            ),
        ),
        test=f"{CLIENT}::test_values_are_percent_encoded",
    ),
    Trap(
        name="True is sent as text, which PVE refuses",
        guards=(_wire("int(value) if isinstance(value, bool) else value", "value"),),
        test=f"{CLIENT}::test_values_are_percent_encoded",
    ),
    Trap(
        name="a status line in UTF-8 is read as Latin-1",
        guards=(_adapter('reason.encode("latin-1").decode("utf-8", "replace")', "reason"),),
        test=f"{SESSION}::test_error_in_the_status_line_is_utf8",
    ),
    Trap(
        name="the status line contains only the first line of an error",
        guards=(_answer("return message.strip()", "return answer.reason"),),
        test=f"{CLIENT}::test_error_of_pve_is_reported",
    ),
    Trap(
        name="urllib3 repeats a PUT",
        guards=(_adapter("max_retries=0", "max_retries=3"),),
        test=f"{CLIENT}::{LOST}",
    ),
    Trap(
        name="a change that PVE may have received is sent to the next endpoint",
        guards=(_client("if result.kind is ErrorKind.AMBIGUOUS:", "if False:"),),
        test=f"{CLIENT}::test_change_that_pve_may_have_received_is_not_sent_again",
    ),
    Trap(
        name="a change is sent on an old connection while the server closes it",
        guards=(_session("if call.is_mutation:", "if False:"),),
        test=f"{CLIENT}::test_every_change_gets_a_new_connection",
    ),
    Trap(
        name="a cancelled read keeps its thread",
        guards=(_session("if call.method is Method.GET and not running.done():", "if False:"),),
        test=f"{SESSION}::test_cancelled_reads_leave_the_threads_to_other_calls",
    ),
    Trap(
        name="an answer has two Connection headers, close and Keep-Alive",
        guards=(),
        test=f"{TRAPS_FILE}::test_two_connection_headers_do_no_harm",
    ),
    Trap(
        name="the token is sent over plain HTTP, and PVE redirects to HTTPS",
        guards=(
            Break(
                module="qlop.adapters.settings.values",
                rule='if parts.scheme != "https":',
                instead="if False:",
            ),
        ),
        test="tests/cli/settings/test_settings_file.py",
    ),
)
