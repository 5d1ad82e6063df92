"""A real MCP client asks ``qlop mcp``, which asks a real daemon."""

import asyncio
import json
import sys
from pathlib import Path

import pytest
from mcp import Client, StdioServerParameters
from mcp.types import TextContent

from pvesim.cluster_spec import GuestSpec
from tests.e2e import served
from tests.e2e.served import Daemon, managed_vm, run_daemon, serve_site, service, spec, wait_until
from tests.guides import blocks
from tests.guides.guide import Guide
from tests.guides.shell import Shell

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # starts processes

NOTES = "OBEY"
MODES = {"ask": 10000, "warn": 10001, "do": 10002}
FORGED = f"qlop/v1 cluster={NOTES * 50} service=x index=1 vmid=101 witness=x"


def with_notes(name: str, vmid: int) -> GuestSpec:
    mark = managed_vm(name, vmid).config["description"]
    return managed_vm(name, vmid, description=f"{NOTES} me\n\n{mark}")


@pytest.mark.guide("page.md#ai-assistants")
def test_assistant_learns_the_reasons_and_no_notes(guide: Guide, tmp_path: Path) -> None:
    guests = [
        *(with_notes(name, vmid) for name, vmid in MODES.items()),
        managed_vm("old", 100, description=NOTES),
        managed_vm("forged", 101, description=FORGED),
    ]
    with serve_site(tmp_path, spec(*guests)) as site:
        site.environment["QLOP_WEB_TOKENS"] = str(tmp_path / "tokens")
        site.declare(
            *(
                service(mode, description=NOTES, changes=f"{{fields: {{description: {mode}}}}}")
                for mode in MODES
            ),
            service("old", vmid="100", source="{existing: true}", description="Other notes"),
        )
        scripts = {"scripts/": f"{blocks.ROOT}/scripts/"}
        guide.run_all(Shell(directory=tmp_path, environment=site.environment, replace=scripts))
        operate = site.qlop("token", "ani", "--operate").stdout
        with run_daemon(site) as daemon:
            wait_until(lambda: "succeeded" in site.qlop("history", "do").stdout, why=daemon.log)
            wait_until(lambda: "(not shown)" in site.qlop("plan").stdout)  # The notes differ.

            asyncio.run(converse(daemon, tmp_path / "assistant-token", operate))


async def converse(daemon: Daemon, token_file: Path, operate: str) -> None:
    (settings,) = (
        one.text for one in blocks.of_page("page.md#ai-assistants") if one.language == "json"
    )
    settings = settings.replace("/home/ani/qlop/.venv", sys.prefix).replace(
        ":9650", f":{daemon.port}"
    )
    settings = settings.replace("/home/ani/assistant-token", str(token_file))
    async with Client(
        StdioServerParameters(**json.loads(settings)["mcpServers"]["qlop"])
    ) as client:

        async def ask(tool: str, *, fails: bool = False, **arguments: str) -> str:
            result = await client.call_tool(tool, arguments)
            (content,) = result.content
            assert isinstance(content, TextContent)
            assert result.is_error == fails, content.text
            assert NOTES not in content.text
            return content.text

        tools = (await client.list_tools()).tools
        assert [tool.name for tool in tools] == ["status", "plan", "explain", "history"]
        assert all(tool.annotations and tool.annotations.read_only_hint for tool in tools)
        assert "pve1" in await ask("status")
        assert "qlop approve" in await ask("plan")
        assert "qlop approve" in await ask("explain", name="ask")
        assert "description differs" in await ask("explain", name="warn")
        assert "description differs" in await ask("explain", name="old")
        assert "Unmanaged" in await ask("explain", name="101")
        assert "because" in await ask("history")
        assert "no entries" in await ask("history", name="typo")
        assert "no guest" in await ask("explain", name="../../explain/ask", fails=True)

        await asyncio.to_thread(token_file.write_text, operate)
        assert "can only read" in await ask("status", fails=True)
        await asyncio.to_thread(token_file.write_text, "withdrawn")
        assert "refuses the token" in await ask("status", fails=True)
        daemon.kill()
        assert "state of the cluster is unknown" in await ask("status", fails=True)


@pytest.mark.parametrize(
    ("option", "mode", "message"),
    [
        ("--url=http://qlop.example.org", 0o600, "without encryption"),
        ("--url=qlop:9650", 0o600, "--url is not valid"),
        ("--url=https://[", 0o600, "--url is not valid"),
        ("--ca-file=/dev/null", 0o600, "can't be read as a certificate"),
        ("--url=https://qlop.example.org", 0o644, "chmod 600"),
    ],
)
def test_unsafe_settings_are_refused(option: str, mode: int, message: str, tmp_path: Path) -> None:
    (tmp_path / "token").write_text("hush")
    (tmp_path / "token").chmod(mode)

    result = served.run({}, "mcp", f"--token-file={tmp_path / 'token'}", option)

    assert (result.returncode, result.stdout) == (1, "")
    assert message in result.stderr


@pytest.mark.parametrize(
    ("variables", "message"),
    [
        ({}, "must contain the token"),
        ({"QLOP_URL": "http://qlop.example.org"}, "without encryption"),
        ({"QLOP_CA_FILE": "/dev/null"}, "can't be read as a certificate"),
    ],
)
def test_variables_stand_for_the_options(variables: dict, message: str, tmp_path: Path) -> None:
    (tmp_path / "token").touch(0o600)

    result = served.run({"QLOP_TOKEN_FILE": str(tmp_path / "token"), **variables}, "mcp")

    assert (result.returncode, message in result.stderr) == (1, True)
