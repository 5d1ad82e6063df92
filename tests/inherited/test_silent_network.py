"""Guests in a silent network keep their own metrics, and share one message and one alert."""

import json

import pytest

from tests.inherited.site import adopted, watched
from tests.inherited.test_reported_checks import SSH, apps, write_checks
from tests.monitoring.promtool import case, check, expect

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(180)]  # Each has a daemon.

IN_VLAN = ("mail", "booking")
GUESTS = (*IN_VLAN, "wiki")
LOST = "No checked guest in the network vmbr0, VLAN 30 answers."
OUTAGES = 'ALERTS{alertstate="firing",alertname=~"QlopGuest(Down|Unseen)|QlopNetworkLost"}'
NEEDS_YOU = 'ALERTS{alertstate="firing",alertname="QlopNeedsYou",code="unhealthy"}'
NETWORK = "NetworkLost subject=vlan30"


def scrape(site):
    lines = site.view().metrics().decode().splitlines()
    pairs = (line.rpartition(" ") for line in lines if not line.startswith("#"))
    return {name: float(value) for name, _, value in pairs}


def each_minute(site, minutes):
    """Return the scrapes of these minutes. ``expect`` needs a subject without spaces."""
    scrapes = []
    for _ in range(minutes):
        site.sleep_through(60)
        found = scrape(site).items()
        scrapes.append({key.replace("network vmbr0, VLAN 30", "vlan30"): at for key, at in found})
    return scrapes


def add_checks(site):
    for name in GUESTS:
        site.add(name, "health: [{tcp: {port: 22}}]")
    site.wait(120)


def do_in(site, accident, *names):
    for name in names:
        site.do(f"guest {site.guest(name).vmid} {accident}")


def assert_down(found):
    for name in IN_VLAN:
        labels = f'{{guest="{name}",service="{name}"}}'
        assert found.get(f"qlop_guest_down{labels}") == 1
        assert found.get(f"qlop_guest_healthy{labels}") == 0
        assert found.get(f"qlop_guest_checks_pass{labels}") == 0
        assert f"qlop_guest_unseen{labels}" not in found
        assert found.get(f'qlop_problem{{code="unhealthy",subject="{name}",topic="outages"}}') == 1
    assert found['qlop_guest_down{guest="wiki",service="wiki"}'] == 0
    assert found['qlop_guests_health{condition="unhealthy"}'] == 2
    assert found['qlop_guests_health{condition="unknown"}'] == 0


def test_guests_that_hang_together_are_down_and_share_one_message_and_one_alert(tmp_path):
    with adopted(tmp_path, *GUESTS) as site:
        add_checks(site)
        do_in(site, "hang", *IN_VLAN)
        scrapes = each_minute(site, 18)
        assert site.titles() == [f"[hospital] {LOST}"]
        assert_down(scrapes[-1])
        status = json.loads(site.type("qlop status --json"))
        assert {outage["subject"] for outage in status["down"]} > {*IN_VLAN}
        down = [guest["name"] for guest in status["all_guests"] if guest["state"] == "down"]
        assert sorted(down) == sorted(IN_VLAN)

        scrapes += [{}] * 5  # Prometheus gets no answer.
        do_in(site, "recover", "booking")
        scrapes += each_minute(site, 6)

    assert scrapes[-1]['qlop_guest_down{guest="booking",service="booking"}'] == 0
    check(
        tmp_path,
        case(
            scrapes,
            expect(17, [NETWORK], OUTAGES),
            expect(17, [], NEEDS_YOU),
            expect(22, [NETWORK], f"max_over_time({OUTAGES}[1h])"),
            expect(28, ["GuestDown guest=mail"], OUTAGES),
        ),
    )


def test_second_hung_guest_does_not_end_the_alerts_of_the_first(tmp_path):
    with adopted(tmp_path, *GUESTS) as site:
        add_checks(site)
        do_in(site, "hang", "mail")
        scrapes = each_minute(site, 17)
        do_in(site, "hang", "booking")
        scrapes += each_minute(site, 12)

    assert_down(scrapes[-1])
    first = "GuestDown guest=mail"
    check(
        tmp_path,
        case(
            scrapes,
            *(expect(minute, [first], OUTAGES) for minute in range(16, 20)),
            expect(28, [first, NETWORK], OUTAGES),
            expect(28, ["NeedsYou"], NEEDS_YOU),
        ),
    )


def test_guests_that_a_colleague_reboots_together_are_not_down(tmp_path):
    with adopted(tmp_path, *GUESTS) as site:
        for name in GUESTS:
            site.add(name, "health: [{tcp: {port: 22}, startPeriod: 5m}]")
        site.wait(120)
        do_in(site, "slow-start 150", *IN_VLAN)
        for name in IN_VLAN:
            site.in_gui(name, "POST", "/status/reboot")
        scrapes = each_minute(site, 5)

    assert not any(at for found in scrapes for key, at in found.items() if "_guest_down{" in key)


def test_guests_of_a_watcher_keep_their_series(tmp_path):
    with watched(tmp_path, spec=apps("erp-db", *IN_VLAN)) as site:
        write_checks(site, erp_db=SSH, mail=SSH, booking=SSH)
        site.do("vlan 30 drop")
        scrapes = each_minute(site, 20)
        assert site.titles() == [f"[qlop] {LOST}"]

    found = scrapes[-1]
    assert found.get('qlop_unmanaged_guest_down{guest="mail",vmid="110"}') == 1
    assert found.get('qlop_guest_checks_pass{guest="mail (110)",service=""}') == 0
    check(tmp_path, case(scrapes, expect(19, [NETWORK], OUTAGES), expect(19, [], NEEDS_YOU)))
