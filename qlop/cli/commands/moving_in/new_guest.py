"""Find the guest for a copied server, and keep the daemon from changing it meanwhile."""

import contextlib
from collections.abc import AsyncIterator
from dataclasses import dataclass
from datetime import timedelta
from functools import partial

from qlop.cli.commands.moving_in import permission
from qlop.cli.support import order_options, read_site
from qlop.cli.support.order_options import OrderOptions
from qlop.features.dumps.run import reachable_guest
from qlop.guests.ownership.marks import config_of
from qlop.model.desired.contact_address import static_address
from qlop.model.desired.source_name import source_name
from qlop.model.desired.state import BackupSource, DesiredGuest, ExistingSource, WhenMissing
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Answer, Check, HttpCheck, TcpCheck
from qlop.model.ids import ServiceName
from qlop.model.observed.reading import Known
from qlop.model.observed.state import ObservedGuest
from qlop.model.order_head import REVOKED_FOR
from qlop.model.orders import Order, Revoke, Scope, ScopeKind, Suspend
from qlop.model.plan.plan import PlanInput
from qlop.moving_in import health
from qlop.moving_in.failure import CopyError
from qlop.moving_in.server_copy import HealthCheck
from qlop.moving_in.server_record import ServerRecord, Step, Target
from qlop.observer.health.ask import CheckRunner
from qlop.observer.health.checked_guest import CheckedGuest
from qlop.observer.health.network import NetworkProber
from qlop.pve.http.client import ProxmoxerApi
from qlop.secrets.store import SecretStore
from qlop.settings.settings import Settings
from qlop.telemetry.clock import SystemClock

SUSPENDED_FOR = timedelta(days=365)
"""Longer than any move. Each step renews it."""


@dataclass(frozen=True, slots=True)
class NewGuest:
    """The only guest of a service."""

    source: PlanInput
    want: DesiredGuest
    guest: ObservedGuest

    @property
    def target(self) -> Target:
        """Return the guest for the record."""
        config = config_of(self.guest)
        return Target(
            name=self.want.name,
            hardware_id=config.hardware_id,
            address=static_address(self.want),
            macs=tuple(nic.mac for nic in config.nics.values()),
        )

    def check_allowed(self, given: OrderOptions) -> None:
        """Raise ``CopyError`` if qlop may not change this guest now."""
        permission.check_daemon(given)
        for order in order_options.active_orders(given).suspensions:
            covers = order.scope.covers(self.want.name, self.want.service, [self.guest.node])
            if covers and not order.is_for_server_copy:
                raise CopyError(
                    f"{order.by} has suspended {order.scope.text()}. To end this: `qlop resume {order.id}`."
                )

    @contextlib.asynccontextmanager
    async def health_check(self, settings: Settings) -> AsyncIterator[HealthCheck]:
        """Yield the function that runs the checks of the manifest."""
        prober, secrets, guest = NetworkProber(), SecretStore(settings.secrets), self.guest
        secrets.use(self.source.desired)
        checks = self.source.desired.services[self.want.service].checks
        with contextlib.closing(ProxmoxerApi(settings.api)) as api:
            runner = CheckRunner(
                api, prober, probes=1, agents=1, secrets=secrets, copy_prober=lambda _: prober
            )

            async def ask(address: str, check: Check) -> Answer:
                checked = CheckedGuest(
                    vmid=guest.vmid,
                    kind=guest.kind,
                    node=guest.node,
                    checks=checks,
                    address=address,
                    power=guest.power,
                )
                return await runner.ask(checked, check)

            try:
                yield partial(health.require, ask, checks, SystemClock())
            finally:
                await prober.close()


def find(source: PlanInput, name: ServiceName) -> NewGuest:
    """Return the guest of a service.

    Raises:
        CopyError: if it can't get a copy.
    """
    service = source.desired.services.get(name)
    if service is None or len(service.guests) != 1:
        raise CopyError(
            f"The manifests have no service {name} with exactly one guest. See docs/moving-in.md."
        )
    want = source.desired.guests[service.guests[0]]
    guest = reachable_guest.owned_guest(source, want.name)
    if isinstance(guest, str):
        raise CopyError(guest)
    mark = config_of(guest).mark
    is_built = mark is not None and mark.build == source_name(want.source)
    problems = {
        f"Guest {want.name} is adopted, restored or due for replacement. Use a new service.":
            not is_built or isinstance(want.source, ExistingSource | BackupSource),
        f"{want.origin}: {name} needs a fixed address in `networks`.": not static_address(want),
        f"{want.origin}: {name} needs an http or tcp check in `health`.":
            not any(isinstance(check, HttpCheck | TcpCheck) for check in service.checks),
        f"{want.origin}: {name} will hold data. Remove `whenMissing: recreate`.": want.when_missing is WhenMissing.RECREATE,
        f"The last change of {want.name} may still be rolled back. See `qlop explain {want.name}`.":
            (name, want.index) in source.history.trials,
    }  # fmt: skip
    found = [text for text, applies in problems.items() if applies]
    if problem := "\n".join(found) or reachable_guest.why_busy(source, want.name, guest):
        raise CopyError(problem)
    return NewGuest(source, want, guest)


def publish(record: ServerRecord, service: str, given: OrderOptions) -> None:
    """Suspend the service until the copy is done. Status and page show the step as the reason."""
    scope = Scope(kind=ScopeKind.SERVICE, name=service)
    head = partial(order_options.head, given, default=REVOKED_FOR)
    orders: list[Order] = []
    if record.step is not Step.DONE:
        failure = " (the last switch has failed)" if record.failure else ""
        own = head(default=SUSPENDED_FOR)
        step = f"qlop copy-server {record.request.host}: {record.step.value}{failure}"
        own["reason"] = f"{step}. {given.reason}".rstrip(". ")
        orders.append(Suspend(**own, scope=scope, is_for_server_copy=True))
    orders += [Revoke(**head(), order=order.id) for order in suspensions(service, given)]
    if orders:
        order_options.deliver(orders, given)


def suspensions(service: str, given: OrderOptions) -> list[Suspend]:
    """Return the suspensions that a copy has given, and that are still in force."""
    scope = Scope(kind=ScopeKind.SERVICE, name=service)
    return [
        order
        for order in order_options.active_orders(given).suspensions
        if order.scope == scope and order.is_for_server_copy
    ]


async def is_off(settings: Settings, target: Target) -> bool:
    """Return whether it is known that no guest with the MAC addresses of ``target`` runs."""
    observed = await read_site.read_site(settings, None)
    return observed.complete and all(
        {nic.mac for nic in guest.config.value.nics.values()}.isdisjoint(target.macs)
        if isinstance(guest.config, Known)
        else False
        for guest in observed.guests.values()
        if guest.power is not Power.STOPPED
    )
