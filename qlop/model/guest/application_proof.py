"""Answer whether the checks of a guest prove an application, or only its system.

The status and ``qlop discover`` ask here. A check that decides is the word of a person. A check
that only reports must have got its answer from an application. That is a guess by the headers of
the answer, so it must never allow a deletion.
"""

from collections.abc import Collection, Mapping
from dataclasses import field

from qlop.model.guest.guest import OptionValue
from qlop.model.guest.health import (
    AgentCheck,
    Check,
    Health,
    HttpCheck,
    NetworkCheck,
    ProtocolCheck,
    RunningCheck,
    TcpCheck,
    check_label,
)
from qlop.model.guest.option import is_windows
from qlop.model.guest.protocols import LOGIN_PORTS, PROTOCOLS, Protocol
from qlop.model.value_class import value_class


@value_class
class ApplicationProof:
    """The checks of a guest, and what is known of their answers."""

    deciding: tuple[Check, ...] = ()
    reporting: tuple[NetworkCheck, ...] = ()
    os_type: OptionValue | None = None
    databases: Collection[int] = ()
    """The ports on which ``qlop discover`` had to leave a database unchecked."""
    pages: Mapping[str, bool] = field(default_factory=dict)
    """For each check, by its label: whether a web server has answered by itself."""

    @property
    def proofs(self) -> list[Check]:
        """Return the checks that prove an application if they pass, by their last answers."""
        checks = (*self.deciding, *self.reporting)
        checked = {check.port for check in checks if isinstance(check, NetworkCheck)}
        fronts = [check for check in self.reporting if self._shows_only_web_server(check)]
        # A side service says nothing of a database, or of an application behind a start page.
        reporting = [check for check in self.reporting if check not in fronts]
        pages = [check for check in reporting if isinstance(check, HttpCheck)]
        if not checked.issuperset(self.databases):  # Other ports may have its admin tool.
            reporting = [check for check in pages if check.port in {80, 443}]
        elif fronts:
            reporting = [*pages]
        return [
            check
            for check in (*self.deciding, *reporting)
            if _asks_application(check, self.os_type)
        ]

    @property
    def has_check_beyond_login(self) -> bool:
        """Return whether a check decides, or reports on more than a login, whoever answers it."""
        decides = any(not isinstance(check, RunningCheck) for check in self.deciding)
        return decides or any(_asks_application(check, self.os_type) for check in self.reporting)

    def _shows_only_web_server(self, check: NetworkCheck) -> bool:
        """Return whether a check that only reports gets a file, a redirect or an error."""
        if not isinstance(check, HttpCheck):
            return False
        return (
            check.highest >= 400
            or check.lowest >= 300
            or self.pages.get(check_label(check), False)
        )


def pages_of(health: Health | None) -> dict[str, bool]:
    """Return ``ApplicationProof.pages`` from the results of the monitor."""
    if health is None:
        return {}
    states = (state for state in health.checks if state.only_reports)
    return {state.label: bool(state.is_of_web_server) for state in states}


def _asks_application(check: Check, os_type: OptionValue | None) -> bool:
    """Return whether a check can fail while the system works. Windows listens for SMB by default."""
    if isinstance(check, HttpCheck):
        return not (check.lowest < 300 and check.highest >= 400)  # A proxy alone passes that.
    if isinstance(check, TcpCheck):
        is_smb = check.port == PROTOCOLS[Protocol.SMB].port
        return check.port not in LOGIN_PORTS and not (is_smb and is_windows(os_type))
    if isinstance(check, ProtocolCheck):
        is_smb = check.protocol is Protocol.SMB
        return not PROTOCOLS[check.protocol].is_login and not (is_smb and is_windows(os_type))
    return not isinstance(check, RunningCheck | AgentCheck)
