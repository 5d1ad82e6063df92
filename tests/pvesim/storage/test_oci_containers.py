"""Variables of containers, also those from an OCI image."""

from pvesim.core import conffile

CONFIG = "/nodes/pve1/lxc/300/config"


def create(lab):
    lab.do("POST", "/nodes/pve1/storage/local/oci-registry-pull", reference="app:1", filename="a")
    form = {"ostemplate": "local:vztmpl/a.tar", "rootfs": "local-lvm:1"}
    lab.do("POST", "/nodes/pve1/lxc", vmid="300", env="MINE=1", entrypoint="mine", **form)


def test_image_replaces_the_variables_and_the_entry_point_of_a_creation(lab):
    create(lab)
    config = lab.call("GET", CONFIG).data

    assert config["env"] == "PATH=/usr/local/bin:/usr/bin:/bin\0APP_VERSION=1"
    assert config["entrypoint"] == "docker-entrypoint.sh serve"
    assert config["lxc"] == [["lxc.signal.halt", "SIGTERM"]]


def test_variables_come_back_as_bytes_without_spaces_at_the_end(lab):
    create(lab)
    lab.call("PUT", CONFIG, env="A=€ \0B=")

    assert lab.call("PUT", CONFIG, env="A=1\n2").status == 400
    assert lab.call("GET", CONFIG).data["env"] == "A=\xe2\x82\xac\0B="


def test_file_has_a_line_for_each_variable():
    text = conffile.render({"env": "A=1\0B="}, {}, {}, {}, pending_header="pve:pending")

    assert text == "lxc.environment.runtime: A=1\nlxc.environment.runtime: B=\n"
    assert conffile.parse(text)[0] == {"env": "A=1\0B="}
