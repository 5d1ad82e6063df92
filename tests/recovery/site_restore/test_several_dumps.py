"""A guest with several DatabaseDumps gets a dump of each, or the plan names those left out."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.adapters.journal import order_json
from qlop.features.dumps.plan import choose
from qlop.model.orders.orders import Restore
from qlop.model.plan.site_restore import Comeback, OfferedDump, Way
from qlop.model.status.order_state import Stage
from qlop.model.text import line
from qlop.recovery.site_restore import site_orders
from qlop.recovery.site_restore.site_plan import Wishes
from qlop.reporting.render import site_progress, site_restore
from qlop.reporting.render.site_progress import GuestProgress, SiteProgress
from tests.recovery.site_restore.test_bad_days import on_new_site
from tests.reporting.render import worlds
from tests.virtual_time import BEGAN

OLD, NEW, NEWEST = (BEGAN + timedelta(hours=hours) for hours in (-5, 5, 6))
DUMPS = {
    "lab": [OfferedDump(name="lab", at=NEW)],
    "mail": [OfferedDump(name="mail", at=OLD)],
    "records": [
        OfferedDump(name="records", at=NEW),
        OfferedDump(name="records", at=NEWEST, doubt="Table bills changed."),
    ],
}


@on_new_site
async def test_newest_restorable_dump_of_each_is_ordered_and_the_rest_is_named(new):
    site = new()

    plan = await site.plan(Wishes(dumps={"db": DUMPS}, with_dumps=True))

    orders = site_orders.orders(plan, site.signer())
    [order] = [one for one in orders if isinstance(one, Restore) and one.name == "db"]
    assert order_json.decode(order_json.encode(order)).dumps == {"lab": NEW, "records": NEWEST}
    lines = site_restore.plan_lines(plan.guests, BEGAN)
    lab, records, mail = (
        text for one in lines if "dump" in (text := "".join(s.text for s in one))
    )
    assert lab.endswith("replaces the databases of the backup.")
    assert records.endswith("This dump is not verified: Table bills changed.")
    assert mail.startswith("db: No dump of mail is restored")


def offered(hours: int, *databases: str, **more) -> OfferedDump:
    at = BEGAN + timedelta(hours=hours)
    return OfferedDump(name="db", at=at, databases=databases, **more)


EMPTIED = {"lab": "Database lab has 0 rows in the dump instead of 20."}


@pytest.mark.parametrize(
    ("dumps", "ordered", "command"),
    [
        pytest.param([offered(5, "lis", "lab"), offered(6, "lis", small=EMPTIED)], {"db": NEWEST, "db/lab": NEW}, "", id="dropped"),
        pytest.param([offered(5, "lis", "lab"), offered(6, "lis", "lab", small=EMPTIED)], {"db": NEWEST, "db/lab": NEW}, "lab --replace", id="emptied"),
        pytest.param([offered(-5, "lis", "lab"), offered(6, "lis", "lab", small=EMPTIED)], {"db": NEWEST}, "lab --replace", id="backup-is-newer"),
        pytest.param([offered(6, "lab", small=EMPTIED)], {}, "lab --replace", id="nothing-else"),
        pytest.param([offered(5, "lis"), offered(6, "lis", problem="It is not verified.")], {"db": NEW}, "lis --as lis_newer", id="not-verified"),
    ],
)  # fmt: skip
def test_each_database_has_its_own_dump_and_rows_that_stay_out_hold_the_result(
    dumps, ordered, command
):
    row = Comeback(name="db", way=Way.RESTORE, taken_at=BEGAN)

    row = choose.added(row, {"db": dumps}, until=None, are_wanted=True, given=None)

    assert {one.name: one.at for one in row.dumps} == ordered
    works = SiteProgress(at=BEGAN, guests={"db": GuestProgress(Stage.DONE, "")})
    end = site_restore.results([row], works)["db"]
    assert end.stage is (Stage.HELD if command else Stage.DONE)
    assert not command or f"--at {NEWEST.isoformat()} --database {command}`" in end.message


@on_new_site
async def test_order_has_the_dump_of_a_small_database_also_after_a_second_run(new):
    site = new()
    dumps = {"db": [offered(5, "lis", "lab"), offered(6, "lis", "lab", small=EMPTIED)]}

    plan = await site.plan(Wishes(dumps={"db": dumps}, with_dumps=True))

    orders = site_orders.orders(plan, site.signer())
    [order] = [one for one in orders if isinstance(one, Restore) and one.name == "db"]
    assert order_json.decode(order_json.encode(order)).dumps == {"db": NEWEST, "db/lab": NEW}
    [row] = [one for one in plan.guests if one.name == "db"]
    assert choose.added(row, dumps, until=None, are_wanted=False, given=order) == row


@on_new_site
async def test_later_run_still_reports_the_rows_that_were_left_out(new):
    site, results = new(), []
    plan = await site.restore(Wishes())
    await site.run_until(lambda result: results.append(result) or True)
    status = replace(worlds.DUMPS[0], guest="db", left_out="The newest rows are left out.")

    found = site_progress.progress(results[0].inputs, results[0].status, [status])

    ends = site_restore.results(plan.guests, found)
    assert (ends["db"].stage, ends["db"].is_back) == (Stage.HELD, True)
    assert ends["db"].message.endswith(status.left_out)
    last = line.plain(site_restore.result_lines({"db": ends["db"]}, plan.inputs.desired)[-1:])
    assert last.strip() == "1 of 1 services are back. Newer rows were left out in: db."
