"""Read the command line of the simulated month."""

import argparse

from tests.faults.accidents import hospital
from tests.faults.accidents.month_report import Variant
from tests.laws.incidents.applications import Apps
from tests.laws.incidents.month import MODES

INHERITED = "inherited"


def parse(description: str, days: float) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--days", type=float, default=days)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument(
        "--site", choices=[*hospital.SITES, INHERITED], default=hospital.DEFAULT.name
    )
    parser.add_argument("--transcript", action="store_true")
    parser.add_argument("--messages", action="store_true", help="list faults and notifications")
    names = [variant.name.lower() for variant in Variant]
    parser.add_argument("--variants", nargs="+", choices=[*names, *MODES])
    parser.add_argument("--awake", action="store_true", help="inherited: skip no calm hours")
    parser.add_argument(
        "--applications",
        choices=[apps.value for apps in Apps],
        default=Apps.NONE.value,
        help="inherited: give the guests applications, with or without `qlop discover`",
    )
    options = parser.parse_args()
    if options.site == INHERITED:
        names = [*MODES]
    options.variants = options.variants or names
    if not {*options.variants} <= {*names}:
        parser.error(f"the variants of this site are: {', '.join(names)}")
    return options
