"""Settings from a file, the environment and flags: which source wins, and what is refused."""

import os
from datetime import timedelta
from pathlib import Path

import pytest

from qlop.adapters.settings.reporting import LogLevel
from qlop.cli.settings import setting_text, settings_file
from qlop.cli.settings.settings_file import LoadedSettings, SettingsError
from qlop.model.messages.finding import Severity

SECRET = "11111111-2222-3333-4444-555555555555"
ENVIRONMENT = {
    "QLOP_API_ENDPOINTS": "pve1.example, https://pve2.example:443",
    "QLOP_API_TOKEN_ID": "qlop@pve!daemon",
    "QLOP_API_TOKEN_SECRET": SECRET,
}


def load(
    tmp_path: Path,
    text: str = "",
    environ: dict[str, str] | None = None,
    overrides: dict[str, str] | None = None,
) -> LoadedSettings:
    file = tmp_path / "qlop.yaml"
    file.write_text(text)
    return settings_file.load(
        file=file,
        environ=ENVIRONMENT if environ is None else environ,
        overrides=overrides or {},
    )


def refusals(tmp_path: Path, text: str, environ: dict[str, str] | None = None) -> list[str]:
    with pytest.raises(SettingsError) as caught:
        load(tmp_path, text, environ)
    return [
        f"{str(finding.origin).removeprefix(str(tmp_path) + '/')}: {finding.message} | {finding.hint}"
        if finding.origin
        else f"{finding.message} | {finding.hint}"
        for finding in caught.value.findings
    ]


def secret_file(tmp_path: Path, mode: int, text: str = SECRET + "\n") -> Path:
    file = tmp_path / "token"
    file.write_text(text)
    file.chmod(mode)
    return file


def test_environment_alone_is_enough(tmp_path: Path) -> None:
    settings = load(tmp_path).settings

    assert [endpoint.url for endpoint in settings.api.endpoints] == [
        "https://pve1.example:8006",
        "https://pve2.example:443",
    ]
    assert settings.api.token_secret.get_secret_value() == SECRET
    assert settings.journal == Path("/var/lib/qlop/journal.sqlite3")
    assert settings.lease_file == Path("/var/lib/qlop/lease")
    assert settings.web.listen.authority == "127.0.0.1:9650"
    assert settings.web.listen.is_loopback


def test_default_file_is_optional() -> None:
    loaded = settings_file.load(file=None, environ=ENVIRONMENT, overrides={})

    assert loaded.settings.api.token_id == "qlop@pve!daemon"


def test_flags_win_over_environment_and_environment_over_file(tmp_path: Path) -> None:
    text = "journal: /file\nlease: /file\ninterval: 5s\n"
    environ = {**ENVIRONMENT, "QLOP_JOURNAL": "/environment", "QLOP_INTERVAL": "6s"}

    settings = load(tmp_path, text, environ, {"interval": "7s"}).settings

    assert settings.lease == Path("/file")
    assert settings.journal == Path("/environment")
    assert settings.interval == timedelta(seconds=7)


def test_secret_is_not_in_the_text_of_the_settings(tmp_path: Path) -> None:
    assert SECRET not in repr(load(tmp_path).settings)


def test_file_can_set_everything(tmp_path: Path) -> None:
    token = secret_file(tmp_path, 0o600)
    text = f"""
api:
  endpoints: ["https://[fd00::1]:8006"]
  token_id: qlop@pve!daemon
  token_secret_file: {token}
  fingerprints: [{":".join(["ab"] * 32)}]
  timeout: 10s
ssh: {{key_file: /k, known_hosts: /h, hosts: [pve1]}}
desired_state: /srv/desired
web: {{listen: "0.0.0.0:80", token_file: {token}}}
log: {{format: json, level: debug}}
"""

    loaded = load(tmp_path, text, {})

    assert loaded.warnings == ()
    assert loaded.settings.api.endpoints[0].url == "https://[fd00::1]:8006"
    assert loaded.settings.api.fingerprints == (":".join(["AB"] * 32),)
    assert loaded.settings.api.token_secret.get_secret_value() == SECRET
    assert loaded.settings.ssh is not None
    assert loaded.settings.ssh.user == "qlop-read"
    assert not loaded.settings.web.listen.is_loopback


def test_systemd_credential_is_used_if_nothing_else_sets_the_secret(tmp_path: Path) -> None:
    (tmp_path / "api-token").write_text(SECRET)
    environ = {
        **{name: value for name, value in ENVIRONMENT.items() if "SECRET" not in name},
        "CREDENTIALS_DIRECTORY": str(tmp_path),
    }

    settings = load(tmp_path, "", environ).settings

    assert settings.api.token_secret.get_secret_value() == SECRET


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        pytest.param(
            "api: {}\njornal: /x\n",
            "qlop.yaml:2:1: unknown setting jornal | did you mean journal?",
            id="misspelt-key",
        ),
        pytest.param(
            "api:\n  timout: 3s\n",
            "qlop.yaml:2:3: unknown setting api.timout | did you mean api.timeout?",
            id="misspelt-key-in-a-section",
        ),
        pytest.param(
            "journal: /a\njournal: /b\n",
            "qlop.yaml:2:1: duplicate key journal; the first one is on line 1 | keep one of the two",
            id="duplicate-key",
        ),
        pytest.param(
            "interval: 30\n",
            "qlop.yaml:1:1: interval: 30 is not a valid duration; write 30s, 15m or 2h | ",
            id="duration-without-unit",
        ),
        pytest.param(
            "interval: 5ms\n",
            "qlop.yaml:1:1: interval: 5ms is too short; the minimum is 1s | ",
            id="duration-too-short",
        ),
        pytest.param(
            "log:\n  level: loud\n",
            "qlop.yaml:2:3: log.level: input should be 'debug', 'info', 'warning' or 'error' | ",
            id="unknown-value",
        ),
        pytest.param(
            "api:\n  token_secret: abc\n",
            "qlop.yaml:2:3: api.token_secret is not allowed in this file, which others may read | write the secret to a file with mode 0600, and set api.token_secret_file",
            id="secret",
        ),
        pytest.param(
            "log: {<<: info}\n",
            "qlop.yaml:1:7: the merge key (<<) is not valid | write a mapping after <<",
            id="merge-key-without-a-mapping",
        ),
        pytest.param(
            "log: {<<: {levl: info}}\n", "qlop.yaml:1:1: unknown setting log.levl", id="merged-key"
        ),
        pytest.param(
            "log: {<<: {}, level: info, level: debug}\n", "duplicate key level", id="merged-twice"
        ),
        pytest.param("journal: !!int a\n", "a YAML tag, which is not supported", id="wrong-tag"),
        pytest.param(
            "a0: &a0 {a: 1}\n"
            + "".join(f"a{n + 1}: &a{n + 1} {{<<: [*a{n}, *a{n}]}}\n" for n in range(60)),
            "merge key",
            id="merge-bomb",
        ),
        pytest.param(
            "log:\n\u00a0\u00a0level: info\n",
            "qlop.yaml:2:1: the non-breaking space (U+00A0) looks like a space",
            id="non-breaking-space",
        ),
        pytest.param(
            "log: {}\n---\nweb: {}\n",
            "qlop.yaml:3:1: the settings must be one document: remove the line ---",
            id="two-documents",
        ),
        pytest.param("- a\n", "qlop.yaml:1:1: the settings must be a mapping", id="list"),
        pytest.param("web: {a: b\n", "opens on line 1 is not closed", id="open-brace"),
        pytest.param("a: \0\n", "qlop.yaml:1:4: the character U+0000", id="binary"),
        pytest.param("x: " + "[" * 500, "levels deep", id="nested-too-deeply"),
        pytest.param("x: " + "[" * 5000, "maximum nesting depth", id="too-deep-for-the-parser"),
        pytest.param("#" * 300_000, "larger than 256 KiB", id="too-large"),
        pytest.param(
            'web: {listen: "/run/x"}\n',
            "is not a valid listen address",
            id="invalid-listen-address",
        ),
        pytest.param(
            "api: {fingerprints: [abc]}\n",
            "is not a valid SHA-256 fingerprint",
            id="invalid-fingerprint",
        ),
        pytest.param(
            "git:\n  url: http://git.example/a\n",
            "qlop.yaml:2:3: git.url: http is not a valid way to reach a repository; write"
            " https://HOST/PATH, ssh://USER@HOST/PATH or /PATH",
            id="git-without-tls",
        ),
        pytest.param("git: {url: 'ext::sh -c true'}\n", "git.url: ", id="git-program"),
        pytest.param("git: {url: --upload-pack=x}\n", "git.url: ", id="git-option"),
        pytest.param(
            "git: {url: 'https://ani:hush@git.example/a'}\n",
            "set git.user and git.token_file",
            id="git-password",
        ),
        pytest.param(
            "git: {url: 'git@git.example:a'}\n",
            "git: for SSH, set git.key_file and git.known_hosts",
            id="git-without-known-hosts",
        ),
        pytest.param(
            "git: {url: /a, path: ../b}\n", "is not a directory in the repository", id="git-path"
        ),
        pytest.param(
            "git: {url: /a, branch: 'a..b'}\n", "is not a valid name of a branch", id="git-branch"
        ),
    ],
)
def test_error_in_the_file_has_line_and_remedy(tmp_path: Path, text: str, expected: str) -> None:
    environ = {
        n: v for n, v in ENVIRONMENT.items() if "token_secret" not in text or "SEC" not in n
    }

    found = refusals(tmp_path, text, environ)

    assert any(expected in message for message in found), found


@pytest.mark.parametrize(
    ("variable", "value", "expected"),
    [
        ("QLOP_API_ENDPOINTS", "http://pve1", "does not use HTTPS"),
        ("QLOP_API_ENDPOINTS", "https://pve1/api2", "is not a valid endpoint"),
        ("QLOP_API_TOKEN_ID", "root@pam", "is not a valid token id"),
    ],
    ids=["http", "endpoint-with-path", "token-id-without-token"],
)
def test_error_in_the_environment_names_the_variable(
    tmp_path: Path, variable: str, value: str, expected: str
) -> None:
    found = refusals(tmp_path, "", {**ENVIRONMENT, variable: value})

    assert len(found) == 1
    assert found[0].startswith(f"environment variable {variable}: ")
    assert expected in found[0]


def test_missing_setting_is_reported_with_every_way_to_set_it(tmp_path: Path) -> None:
    file = tmp_path / "qlop.yaml"

    assert refusals(tmp_path, "", {}) == [
        f"api.endpoints is missing. Set it in {file}, or as QLOP_API_ENDPOINTS | ",
        f"api.token_id is missing. Set it in {file}, or as QLOP_API_TOKEN_ID | ",
        "api.token_secret is missing. Set api.token_secret_file or QLOP_API_TOKEN_SECRET, or load the systemd credential api-token | ",
    ]


def test_section_without_values_has_its_defaults(tmp_path: Path) -> None:
    settings = load(tmp_path, "log:\n  # level: debug\ninterval:\n").settings

    assert settings.log.level is LogLevel.INFO
    assert settings.interval is None


def test_secret_is_read_from_the_file_beside_the_settings(tmp_path: Path) -> None:
    environ = {name: text for name, text in ENVIRONMENT.items() if "SECRET" not in name}
    secret_file(tmp_path, 0o600).rename(tmp_path / "api-token")

    assert load(tmp_path, environ=environ).settings.api.token_secret.get_secret_value() == SECRET

    (tmp_path / "api-token").chmod(0o644)
    assert "every user of this machine can read" in refusals(tmp_path, "", environ)[0]


def test_secret_in_the_settings_file_is_not_shown(tmp_path: Path) -> None:
    (found,) = refusals(tmp_path, "web:\n  token: 0123\n", ENVIRONMENT)

    assert "web.token is not allowed in this file" in found
    assert "0123" not in found


def secret_in_file(tmp_path: Path, mode: int) -> dict[str, str]:
    """Return the environment for an API token in a file with this mode."""
    file = secret_file(tmp_path, mode)
    others = {name: text for name, text in ENVIRONMENT.items() if "SECRET" not in name}
    return {**others, "QLOP_API_TOKEN_SECRET_FILE": str(file)}


@pytest.mark.parametrize("mode", [0o644, 0o604], ids=oct)
def test_secret_that_every_user_can_read_is_refused(tmp_path: Path, mode: int) -> None:
    (found,) = refusals(tmp_path, "", secret_in_file(tmp_path, mode))

    assert "every user of this machine can read api.token_secret" in found
    assert f"chmod 600 {tmp_path / 'token'}" in found


@pytest.mark.parametrize(("mode", "warnings"), [(0o600, 0), (0o640, 1)], ids=["owner", "group"])
def test_secret_that_only_its_group_can_read_causes_a_warning(
    tmp_path: Path, mode: int, warnings: int
) -> None:
    loaded = load(tmp_path, "", secret_in_file(tmp_path, mode))

    assert [warning.severity for warning in loaded.warnings] == [Severity.WARNING] * warnings
    assert loaded.settings.api.token_secret.get_secret_value() == SECRET


@pytest.mark.parametrize(
    "content", ["", "two\nlines\n", "x" * 20_000], ids=["empty", "two-lines", "too-long"]
)
def test_file_without_a_secret_is_refused(tmp_path: Path, content: str) -> None:
    token = secret_file(tmp_path, 0o600, content)
    environ = {**ENVIRONMENT, "QLOP_WEB_TOKEN_FILE": str(token)}

    (found,) = refusals(tmp_path, "", environ)

    assert "must contain web.token on one line, and nothing else" in found


def test_missing_secret_file_is_an_error(tmp_path: Path) -> None:
    environ = {**ENVIRONMENT, "QLOP_WEB_TOKEN_FILE": str(tmp_path / "none")}

    (found,) = refusals(tmp_path, "", environ)

    assert "none: No such file or directory" in found


def test_missing_file_is_an_error_if_it_was_named(tmp_path: Path) -> None:
    with pytest.raises(SettingsError, match="can't be read: No such file"):
        settings_file.load(file=tmp_path / "none", environ=ENVIRONMENT, overrides={})


@pytest.mark.parametrize(
    "text",
    ["api: [", "a: " + "[" * 5000, "# " + "x" * 300_000],
    ids=["invalid", "nested-too-deeply", "too-large"],
)
def test_missing_settings_are_not_reported_if_the_file_is_unreadable(
    tmp_path: Path, text: str
) -> None:
    (found,) = refusals(tmp_path, text, {})

    assert "qlop.yaml" in found
    assert "is missing" not in found


def test_unknown_setting_on_the_command_line_is_refused(tmp_path: Path) -> None:
    with pytest.raises(SettingsError, match=r"--set api\.endpoint: unknown setting"):
        load(tmp_path, "", None, {"api.endpoint": "x"})


def test_every_setting_has_its_own_variable() -> None:
    variables = {setting_text.variable_of(path) for path in settings_file.LEAF_PATHS}

    assert len(variables) == len(settings_file.LEAF_PATHS)
    assert "QLOP_SSH_KEY_FILE" in variables
    assert os.environ.keys().isdisjoint(variables)


def test_misspelt_variable_causes_a_warning(tmp_path: Path) -> None:
    environ = {**ENVIRONMENT, "QLOP_INTERVALL": "5s", "QLOP_CONFIG": "x"}

    loaded = load(tmp_path, environ=environ)

    assert [(found.message, found.hint) for found in loaded.warnings] == [
        (
            "environment variable QLOP_INTERVALL is not a setting, so it has no effect",
            "did you mean QLOP_INTERVAL?",
        )
    ]


SSH = "journal: /j\nssh: {key_file: /k, known_hosts: /h, port: 18, user: 'no'}\n"


@pytest.mark.parametrize(
    ("clean", "written"),
    [
        ("port: 18", "<<: {port: 18}"),
        ("port: 18", "<<: [&a {port: 18, user: a}, *a, {port: 1}]"),
        ("journal: /j", "<<: {journal: /j}"),
        ("journal: /j", "%YAML 1.1\n%TAG !e! tag:yaml.org,2002:\n---\njournal: !e!str /j"),
        ("journal: /j", "? journal\n: /j # \u2028\x85"),
        ("journal: /j", "journal:\t/j"),
        ("'no'", "!!str no"),
        ("'no'", "no"),
        *(("18", number) for number in ("0x12", "022", "1_8", "+18", "'18'", "!!int '18'")),
    ],
)
@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_settings_may_use_all_of_yaml(
    tmp_path: Path, clean: str, written: str, encoding: str
) -> None:
    expected, file = load(tmp_path, SSH).settings, tmp_path / "qlop.yaml"
    file.write_text(SSH.replace(clean, written), encoding=encoding)

    assert settings_file.load(file=file, environ=ENVIRONMENT, overrides={}).settings == expected
    assert setting_text.find("journal", file, {}) == "/j"


def test_octal_number_causes_a_warning(tmp_path: Path) -> None:
    (warning,) = load(tmp_path, SSH.replace("18", "022")).warnings

    assert warning.message == "022 is octal in some YAML tools and decimal in others"


def test_empty_value_is_called_missing(tmp_path: Path) -> None:
    assert refusals(tmp_path, "web:\n  listen:\n") == [
        "qlop.yaml:2:3: web.listen: the value is missing | write the value, or remove the key"
    ]
