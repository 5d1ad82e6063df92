"""A container gets its variables and its entry point as they are written, before its first start."""

from dataclasses import replace

import pytest

from pvesim import cluster_spec
from pvesim.accidents import commands
from pvesim.cluster_spec import AclSpec, UserSpec
from qlop.model.guest import variables
from qlop.model.verdict import Hold
from qlop.ports import ErrorKind, PortError
from tests import virtual_time
from tests.e2e import served
from tests.features.images.site import APPLIANCE, OCI, Site, manifests
from tests.simulated.api import InProcessApi
from tests.virtual_time import VirtualClock

pytestmark = pytest.mark.slow  # runs a simulated site

READER = f"ci@pve!ci={served.SECRET}"
IMAGE = {"APP_VERSION": "1", "PATH": "/usr/local/bin:/usr/bin:/bin"}
TYPED = {
    **{text: text for text in ("80", "1.10", "022", "True", "no", "12:30", "none", "1" * 400)},
    **{text: text for text in ("a b", "a=b, c=d}", 'it\'s "so" \\', "é", "voilà", "日本 Å")},
    **{text: text for text in ("secret:db@1", "(changed)", "$HOME {index}")},
    '""': "",
    '" a\\tb"': " a\tb",
}


def declared(container, source=OCI):
    return f"{manifests(source)}  onBoot: true\n  changes: {{impact: {{reboot: do}}}}\n  container: {container}\n"


def values(site):
    raw = site.cluster.world.guests[10_000].config.get("env", "").encode("latin-1").decode()
    return dict(one.split("=", 1) for one in raw.split("\0") if one and one[:5] != "QLOP_")


def after(*containers, source=OCI, **cluster):
    async def run():
        site = Site(source, **cluster)
        for container in containers:
            site.manifests = declared(container, source)
            await site.run(120)
        return site

    return virtual_time.run(run())


def test_values_stay_as_they_are_typed():
    site = after("\n    env:" + "".join(f"\n      V{n}: {text}" for n, text in enumerate(TYPED)))

    assert values(site) == IMAGE | {f"V{n}": text for n, text in enumerate(TYPED.values())}
    assert site.is_ready
    assert site.tasks("vzshutdown") == []


def test_arguments_are_quoted_for_lxc():
    site = after("""{entrypoint: [app, 1.10, "a b", "it's", ""]}""")

    assert site.cluster.world.guests[10_000].config["entrypoint"] == "app 1.10 'a b' \"it's\" ''"
    assert site.tasks("vzshutdown") == []


@pytest.mark.parametrize(("source", "left"), [(OCI, IMAGE), (APPLIANCE, {})])
def test_removal_leaves_the_variables_of_the_image(source, left):
    first = "{env: {PATH: /opt, KEY: {localSecret: db}}}"
    site = after(first, "{env: {PATH: /srv}}", "{env: {}}", source=source)

    assert values(site) == left
    assert site.is_ready


def test_container_is_not_created_on_pve_8():
    nodes = [replace(one, version="8.4.1") for one in cluster_spec.hospital().nodes]
    site = after("{env: {A: 1}}", source=APPLIANCE, nodes=nodes)

    assert site.held.reason is Hold.UNSUPPORTED_CHANGE
    assert site.tasks("vzcreate") == []


@pytest.mark.parametrize("kind", [ErrorKind.INVALID, ErrorKind.AMBIGUOUS])
def test_nothing_starts_a_container_whose_variables_were_not_written(kind):
    async def run():
        class Refusing:
            async def call(self, call):
                if "env" in call.params:
                    raise PortError(kind, "no write")
                return await site.api.call(call)

        site = Site(OCI)
        site.manifests = declared("{env: {A: 1}}")
        await site.run(400, api=Refusing())
        assert "onboot" not in site.cluster.world.guests[10_000].config
        assert site.tasks("vzstart") == []
        await site.run(900)
        assert (values(site)["A"], site.is_ready) == ("1", True)

    virtual_time.run(run())


@pytest.mark.parametrize(
    "key", ["KEY: {localSecret: db, version: 2}", "KYE: {localSecret: db}", "KEY: db"]
)
def test_rollback_restores_values_and_secrets(key):
    async def run():
        site = Site(OCI)
        more = "  health: [{http: {port: 80}, startPeriod: 10s}]\n  rollback: {mode: auto, watch: 2m}\n"
        more += "  networks: [{bridge: vmbr0, address: 10.0.20.14/24}]\n"
        site.manifests = declared("{env: {A: 1, KEY: {localSecret: db}}}") + more
        await site.run(200)
        good = values(site)
        site.manifests = declared("{env: {A: 2, B: 2, " + key + "}}") + more
        site.manifests = site.manifests.replace("{env:", "{tty: 3, env:")
        commands.do(site.cluster, "guest 10000 app needs tty=", site.cluster.now)
        await site.run(900)
        assert values(site) == good
        assert len(site.tasks("vzshutdown")) == 2

    virtual_time.run(run())


@pytest.mark.parametrize("version", ["9.1.5", "9.3.1"])
def test_token_that_may_only_read_does_not_take_variables_for_missing(version):
    async def run():
        usual, user = (
            cluster_spec.hospital(),
            UserSpec(userid="ci@pve", tokens={"ci": served.SECRET}),
        )
        acl = AclSpec(path="/", who="ci@pve", role="PVEAuditor")
        nodes = [replace(node, version=version) for node in usual.nodes]
        site = Site(OCI, users=(*usual.users, user), acl=(*usual.acl, acl), nodes=nodes)
        site.manifests = declared("{env: {A: 1}}")
        await site.run(100)
        await site.run(30, api=InProcessApi(site.cluster, VirtualClock(), token=READER))
        return site

    site = virtual_time.run(run())

    assert site.held.reason is Hold.CONFIG_UNREAD
    assert "VM.Config.Options" in site.held.remedy


def test_log_of_a_failed_start_has_no_value():
    async def run():
        class Failing:
            async def call(self, call):
                answer = await site.api.call(call)
                if "vzstart" not in call.path:
                    return answer
                line = {
                    "n": 1,
                    "t": 'Failed to parse line "lxc.environment.runtime = KEY=hunter2"',
                }
                failed = {"status": "stopped", "exitstatus": "startup failed"}
                return [line] if call.path.endswith("/log") else answer | failed

        site = Site(OCI)
        await site.run(60, api=Failing())
        return str(list(site.journal.records()))

    journal = virtual_time.run(run())

    assert "KEY=***" in journal
    assert "hunter2" not in journal


def test_secret_of_the_same_version_is_not_read_again():
    first = variables.merged("", "{KEY=secret:db@1}", lambda _: "old")

    assert "KEY=old" in variables.merged(first, '{A="1", KEY=secret:db@1}', lambda _: "new")
    assert "KEY=new" in variables.merged(first, "{KEY=secret:db@2}", lambda _: "new")


@pytest.mark.parametrize(
    ("container", "text"),
    [
        ('{env: {A: "a\\nb"}}', "line break"),
        ('{env: {A: "a "}}', "space at the end"),
        ("{env: {A: }}", '"" is empty text'),
        ("{env: {A: [1]}}", "put the value in quotes"),
        ("{env: [A=1]}", "expected a mapping"),
        ("{env: {a.b: 1}}", "only letters, digits and _"),
        ("{env: {QLOP_SECRET_RECORD: 1}}", "qlop itself sets"),
        ("{env: {A: {secret: db}}}", "db.age is missing"),
        ("{env: {A: {value: a, localSecret: db}}}", "exactly one of"),
        ("{env: {DB_PASSWORD: abc}}", "looks like a secret"),
        ("{entrypoint: app --name='a b'}", "around a whole argument"),
        ("{entrypoint: app é}", "in ASCII"),
        ("{entrypoint: []}", "expected a command"),
    ],
)
def test_mistake_is_explained(tmp_path, container, text):
    (tmp_path / "site.yaml").write_text(declared(container))
    result = served.run({}, "validate", str(tmp_path))

    assert text in " ".join((result.stdout + result.stderr).split())


def test_question_about_a_new_tag_names_the_variables():
    async def run():
        site = Site(OCI)
        await site.run(100)
        site.manifests = site.manifests.replace("app:1", "app:2")
        await site.run(100)
        assert "Variables that were set by hand are lost" in site.held.message

    virtual_time.run(run())


@pytest.mark.parametrize("entry", ["KEY=secret:db@1", 'KEY="new"', 'B="1"', "B=secret:db@1"])
@pytest.mark.parametrize("others", ["", ', C="1"'])
def test_revert_restores_the_exact_variables(entry, others):
    def written(raw, entries):
        return variables.merged(raw, "{" + entries + "}", lambda _: "hunter2")

    by_hand = "Z=1\0KEY=only-copy\0A=1"
    before = written(by_hand, others) if others else by_hand
    changed = written(before, entry + others)

    assert written(changed, others) == before
    assert written(written(changed, others), entry + others) == changed
    assert "only-copy" not in variables.public(changed)
