"""A long transfer has few events."""

import asyncio

from qlop.features.images.run.progress import Meter, reporting
from tests import virtual_time


def test_upload_of_an_hour_is_reported_once_for_each_tenth():
    meter, reports = Meter(step="uploading", total=3600), []

    async def main():
        async with reporting(virtual_time.VirtualClock(), meter, reports.append):
            while meter.done < 3590:
                await asyncio.sleep(1)
                meter.done += 1

    virtual_time.run(main())

    assert reports == [f"uploading: {percent}%" for percent in range(0, 100, 10)]
