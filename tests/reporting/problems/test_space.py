"""Each file system and storage that fills up is one problem."""

from qlop.model.status.needs import Need
from qlop.reporting.problems import space
from tests.reporting.problems.statuses import MAIL, STATUS, with_file_systems, with_storage


def test_each_full_file_system_of_an_unmanaged_guest_has_its_own_key():
    status = with_file_systems({"/": 50, "/var": 95, "/srv": 96}, vmid=MAIL.vmid)

    assert [problem.key for problem in space.full(status)] == [
        "file-system/mail (101):/var",
        "file-system/mail (101):/srv",
    ]
    assert space.freed(status) == {"file-system/mail (101):/"}
    assert not space.is_unmounted(status, "file-system/mail (101):/var", "mail (101)")
    assert space.is_unmounted(status, "file-system/mail (101):/mnt", "mail (101)")


def test_key_of_a_whole_guest_ends_when_it_gets_a_second_file_system():
    (problem,) = space.full(with_file_systems({"/": 95}))

    assert not space.is_unmounted(with_file_systems({"/": 95}), problem.key, "web")
    assert space.is_unmounted(with_file_systems({"/": 95, "/srv": 1}), problem.key, "web")
    assert problem.key in space.freed(with_file_systems({"/": 50, "/srv": 1}))


def test_guest_that_lists_nothing_has_unmounted_nothing():
    assert not space.is_unmounted(STATUS, "file-system/web:/srv", "web")
    assert not space.is_unmounted(STATUS, "file-system/gone:/srv", "gone")


def test_full_thick_lvm_needs_nobody():
    (thick,) = space.full(with_storage(99, plugin="lvm"))
    (thin,) = space.full(with_storage(99, plugin="lvmthin"))

    assert (thick.need, thin.need) == (Need.INFO, Need.PERSON)
