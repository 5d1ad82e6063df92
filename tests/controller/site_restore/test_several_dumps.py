"""A guest with several DatabaseDumps gets a dump of each, or the plan names those left out."""

from datetime import timedelta

from qlop.controller.site_restore import site_orders
from qlop.controller.site_restore.site_plan import Wishes
from qlop.journal import order_json
from qlop.model.orders import Restore
from qlop.model.plan.site_restore import OfferedDump
from qlop.render import site_restore
from tests.controller.site_restore.test_bad_days import on_new_site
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
