"""The built image creates a VM. ``scripts/test-image`` builds it, and runs this file."""

import json
import shutil
import ssl
import subprocess
import urllib.request

import pytest
import yaml

from tests.e2e import served
from tests.time_limits import TIMEOUT_S

pytestmark = [pytest.mark.real, pytest.mark.slow(reason="runs a daemon"), pytest.mark.timeout(300)]
IMAGE = "localhost/qlop"
USER = 10650


def buildah(*words):
    return subprocess.check_output(["buildah", *words], text=True).strip()


def write_settings(site, folder):
    """Fill the host's /etc/qlop, as the manual says."""
    shutil.copytree(site.desired, folder / "desired-state")
    shutil.copyfile(site.environment["QLOP_API_CA_FILE"], folder / "ca.pem")
    shutil.copy(site.environment["QLOP_API_TOKEN_SECRET_FILE"], folder / "api-token")
    shutil.chown(folder / "api-token", USER)
    api = {
        "endpoints": site.environment["QLOP_API_ENDPOINTS"].split(),
        "token_id": site.environment["QLOP_API_TOKEN_ID"],
        "token_secret_file": "/etc/qlop/api-token",
        "ca_file": "/etc/qlop/ca.pem",
    }
    settings = {"api": api, "desired_state": "/etc/qlop/desired-state"}
    (folder / "qlop.yaml").write_text(yaml.dump(settings))


def running_guests(site):
    guests = list(site.cluster.world.guests.values())
    return [guest.config.get("name") for guest in guests if guest.is_running]


def page_over_https(folder):
    web = yaml.safe_load((folder / "qlop.yaml").read_text())["web"]
    certificate = folder / web["certificate_file"].removeprefix("/etc/qlop/")
    context = ssl.create_default_context(cafile=certificate)
    with urllib.request.urlopen("https://localhost:9651/", context=context) as answer:
        return answer.status


def test_image_creates_a_vm_and_serves_its_page(tmp_path):
    image = json.loads(buildah("inspect", "--type=image", IMAGE))["Docker"]["config"]
    health_check = image["Healthcheck"]["Test"][1:]
    container = buildah("from", "--pull-never", IMAGE)
    run = ["run", "--cap-drop=ALL", f"--volume={tmp_path}/etc:/etc/qlop:ro", container, "--"]
    as_root = ["run", "--user=0", f"--volume={tmp_path}/etc:/etc/qlop", container, "--"]

    with served.serve_site(tmp_path, served.spec()) as site:
        site.declare(served.service("first", power="running"))
        write_settings(site, tmp_path / "etc")
        opened = buildah(*as_root, "qlop", "setup", "--https", "--https-name", "qlop.test")
        assert "https://qlop.test:9651/" in opened
        with pytest.raises(subprocess.CalledProcessError):
            buildah(*run, *health_check)

        with subprocess.Popen(["buildah", *run, *image["Entrypoint"], *image["Cmd"]]) as daemon:
            try:
                served.wait_until(lambda: "first" in running_guests(site), within_s=2 * TIMEOUT_S)

                assert buildah(*run, *health_check) == ""
                assert buildah(*run, "id", "-u") == str(USER)
                assert "first" in buildah(*run, "qlop", "history")
                assert page_over_https(tmp_path / "etc") == 200
            finally:
                daemon.terminate()
