"""Read the uptime for the monthly report from the daemon's file."""

from datetime import date
from pathlib import Path
from zoneinfo import ZoneInfo

from qlop.cli.terminal import CommandError
from qlop.controller import uptime_file
from qlop.model.orders.renames import former_names
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known, Unknown
from qlop.model.status.service_uptime import ServiceUptime
from qlop.render.handbook import period
from qlop.render.handbook.facts import Month
from qlop.render.handbook.period import Period


def first_day(month: str) -> date:
    """Return the first day of the month in ``--month``."""
    try:
        return date.fromisoformat(f"{month}-01")
    except ValueError:
        raise CommandError(f"'{month}' is not a valid month", "write it like 2026-11") from None


def read(journal: Path, source: PlanInput, asked: Period | date | None) -> Month:
    """Return the uptime in a period, in the month with this first day, or in the usual month."""
    zone, services = source.desired.cluster.policy.timezone, source.desired.services
    today = source.now.astimezone(ZoneInfo(zone)).date()
    saved = uptime_file.read(journal.with_name(uptime_file.NAME))
    counted = saved.value if isinstance(saved, Known) else ServiceUptime()
    asked = asked or period.usual(today, counted.days)
    chosen = period.of_month(asked, today) if isinstance(asked, date) else asked
    if chosen is None:
        raise CommandError("no day of this month has ended yet", "choose an earlier month")
    uptime = {}
    for name in services:
        former = (one for one in former_names(source.orders.renames, name) if one not in services)
        uptime[name] = counted.on(chosen.days, (name, *former), source.now, zone)
    unread = saved.reason if isinstance(saved, Unknown) else ""
    return Month(period=chosen, uptime=uptime, unread=unread)
