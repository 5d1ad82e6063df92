"""Calls are checked in PVE's order and answered with PVE's texts."""

import pytest

from pvesim.lab import Lab

REFUSAL_DELAY_S = 3


def test_call_without_a_token_is_refused_after_three_seconds() -> None:
    response = Lab().call("GET", "/version", as_="")
    assert (response.status, response.reason) == (401, "No ticket")
    assert response.delay_s == REFUSAL_DELAY_S


def test_wrong_secret_is_refused_without_saying_whether_the_token_exists() -> None:
    response = Lab().call("GET", "/version", as_="PVEAPIToken=root@pam!qlop=wrong")
    assert response.status == 401
    assert response.delay_s == REFUSAL_DELAY_S


def test_unknown_route_is_not_implemented() -> None:
    response = Lab().call("GET", "/nosuch")
    assert (response.status, response.reason) == (501, "Method 'GET /nosuch' not implemented")


def test_missing_guest_is_error_500_with_path_of_its_file() -> None:
    response = Lab().call("GET", "/nodes/pve2/qemu/999/config")
    assert response.status == 500
    assert response.reason == "Configuration file 'nodes/pve2/qemu-server/999.conf' does not exist"


def test_all_invalid_parameters_are_reported_together() -> None:
    response = Lab().call(
        "POST", "/nodes/pve1/qemu", vmid="12", memory="lots", ostype="beos", foo="1"
    )
    assert (response.status, response.reason) == (400, "Parameter verification failed.")
    assert set(response.errors or {}) == {"vmid", "memory", "ostype", "foo"}


def test_unknown_node_fails_at_name_lookup() -> None:
    response = Lab().call("GET", "/nodes/pve9/qemu")
    assert response.status == 500
    assert response.reason.startswith("hostname lookup 'pve9' failed")


def test_next_free_vmid_is_a_string() -> None:
    assert Lab().get("/cluster/nextid") == "100"


def test_used_vmid_is_refused() -> None:
    response = Lab().call("GET", "/cluster/nextid", vmid=9000)
    assert response.errors == {"vmid": "VM 9000 already exists"}


@pytest.mark.parametrize("path", ["/cluster/status", "/nodes", "/storage", "/cluster/tasks"])
def test_lists_need_no_parameters(path: str) -> None:
    assert isinstance(Lab().get(path), list)


def test_equal_seeds_give_equal_answers() -> None:
    def story(seed: int) -> list[object]:
        lab = Lab(seed=seed)
        guest = lab.clone()
        assert lab.do("POST", f"{guest}/status/start") == "OK"
        return [lab.get(f"{guest}/config"), lab.get("/cluster/tasks"), lab.listed(101)]

    assert story(5) == story(5)
    assert story(5) != story(6)


def test_token_without_privileges_sees_and_changes_nothing(lab: Lab) -> None:
    assert lab.call("POST", "/access/users", userid="ops@pve").status == 200
    made = lab.must("POST", "/access/users/ops@pve/token/ops", privsep=0)
    token = f"PVEAPIToken=ops@pve!ops={made['value']}"
    assert lab.call("GET", "/cluster/resources", as_=token, type="vm").value() == []
    denied = lab.call("GET", "/nodes/pve1/qemu/9001/config", as_=token)
    assert denied.status == 403
    assert denied.reason == "Permission check failed (/vms/9001, VM.Audit)"


def test_token_has_privileges_of_its_role(lab: Lab) -> None:
    lab.clone()
    lab.call("POST", "/access/users", userid="ops@pve")
    secret = lab.must("POST", "/access/users/ops@pve/token/ops", privsep=0)["value"]
    lab.call("PUT", "/access/acl", path="/vms/101", roles="PVEVMUser", users="ops@pve")
    token = f"PVEAPIToken=ops@pve!ops={secret}"
    assert lab.call("POST", "/nodes/pve1/qemu/101/status/start", as_=token).status == 200
    assert lab.call("PUT", "/nodes/pve1/qemu/101/config", as_=token, cores=4).status == 403


def test_backup_job_with_invalid_schedule_is_refused(lab: Lab) -> None:
    refused = lab.call("POST", "/cluster/backup", id="late", schedule="foo", all=1)
    assert refused.status == 400
    assert (refused.errors or {})["schedule"].startswith(
        "invalid format - invalid calendar event 'foo' - "
    )
    assert lab.get("/cluster/backup") == []


def test_privilege_on_group_allows_changing_tokens_of_members(lab: Lab) -> None:
    lab.must("POST", "/access/groups", groupid="qlops")
    lab.must("POST", "/access/users", userid="qlop@pve", groups="qlops")
    lab.must("POST", "/access/users", userid="fencer@pve")
    lab.must("POST", "/access/roles", roleid="Fence", privs="User.Modify")
    lab.must("PUT", "/access/acl", path="/access/groups/qlops", users="fencer@pve", roles="Fence")
    daemon = _token(lab, "qlop@pve", "daemon")
    fencer = _token(lab, "fencer@pve", "fence")
    token = "/access/users/qlop@pve/token/daemon"

    assert lab.call("PUT", token, as_=fencer, expire=1).status == 200
    assert lab.call("GET", "/version", as_=daemon).status == 401
    lab.must("PUT", token, expire=0, regenerate=1)
    assert lab.call("GET", "/version", as_=daemon).status == 401
    assert lab.call("PUT", "/access/users/qlop@pve", as_=fencer, enable=0).status == 403


def _token(lab: Lab, user: str, name: str) -> str:
    made = lab.must("POST", f"/access/users/{user}/token/{name}", privsep=0)
    return f"PVEAPIToken={user}!{name}={made['value']}"
