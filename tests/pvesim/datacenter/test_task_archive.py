"""A node forgets its old tasks."""

from pvesim.lab import Lab


def test_many_tasks_push_those_of_another_guest_out_of_the_list(lab: Lab, guest: str) -> None:
    lab.do("POST", f"{guest}/status/stop")
    assert lab.get("/nodes/pve1/tasks", vmid=101)

    for _ in range(1200):
        lab.do("POST", "/nodes/pve1/qemu/9001/status/stop")

    assert lab.get("/nodes/pve1/tasks", vmid=101) == []
    assert len(lab.get("/nodes/pve1/tasks", limit=5000)) == 1200
