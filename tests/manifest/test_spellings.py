"""Manifests mean the same however people save and type them. If they are ambiguous, they fail."""

import pytest

from qlop.manifest.load import Loaded, load
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.ids import ServiceName
from tests.manifest.trees import CLUSTER, VM, codes, file, loaded, only, service

CLEAN = service(
    VM + "onBoot: true\nprotection: false\nagent: true\ncpu:\n  cores: 2\n  limit: 1.5\n"
    'description: "no"  # é\n'
)
SCRIPT = file("true\n", "provision/a/run.sh")


def read(content: str | bytes, path: str = "web.yaml") -> Loaded:
    return load(SourceTree(root="", files=(file(CLUSTER), file(content, path), SCRIPT)))


def assert_clean(result: Loaded) -> None:
    expected = read(CLEAN).desired
    assert (result.findings, bool(result.desired)) == ((), True)
    assert result.desired is not None
    assert expected is not None
    assert result.desired.revision == expected.revision


@pytest.mark.parametrize(
    ("clean", "typed"),
    [
        *(("true", word) for word in ("True", "TRUE", "yes", "On", "Y", '"true"')),
        *(("false", word) for word in ("False", "FALSE", "no", "OFF")),
        *(("2GiB", size) for size in ("2Gi", "2gib", "2 GIB", "2048mi")),
        ("cores: 2", 'cores: "2"'),
        ("1.5", "'1.5'"),
        ("9000", "'9000'"),
        ('"no"', "no"),
        ("# é", "#\u00a0é"),
        ("apiVersion", "%YAML 1.2\n---\napiVersion"),
        ("apiVersion", "%YAML 1.2 # a\n\n  # b\n# c\n---\napiVersion"),
    ],
)
def test_value_with_one_meaning_is_read(clean: str, typed: str) -> None:
    assert_clean(read(CLEAN.replace(clean, typed)))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be", "utf-32-le"])
@pytest.mark.parametrize("path", ["web.yaml", "provision/web.YML"])
def test_file_with_a_byte_order_mark_is_read(encoding: str, path: str) -> None:
    assert_clean(read(f"\ufeff{CLEAN}".replace("\n", "\r\n").encode(encoding), path))


@pytest.mark.parametrize(
    ("clean", "typed", "message", "hint"),
    [
        ("2GiB", "2GB", "'2GB' is not a valid size", "write 2GiB"),
        ("2GiB", "2048", "the size 2048 has no unit", "write 2048MiB or 2048GiB"),
        ("2GiB", "9" * 400 + "GiB", f"'{'9' * 64}' is not a valid size", "write it like 512MiB or 8GiB"),
        ("cores: 2", 'cores: "0"', "0 is not at least 1", ""),
        ("cores: 2", "cores: yes", "expected a whole number, got the text yes", ""),
        ("cores: 2", 'cores: "02"', "expected a whole number, got the text 02", "write the number without leading zeros"),
        ("onBoot: true", 'onBoot: "1"', "expected true or false, got the text 1", ""),
    ],
)  # fmt: skip
def test_value_that_does_not_fit_is_refused(
    clean: str, typed: str, message: str, hint: str
) -> None:
    finding = only(read(CLEAN.replace(clean, typed)))

    assert (finding.message, finding.hint) == (message, hint)


def test_word_is_refused_where_both_a_boolean_and_text_fit() -> None:
    result = read(
        service(VM + "onBoot: &a off\nprovision: {script: provision/a/run.sh, vars: {a: [*a]}}\n")
    )

    assert codes(result) == [("ambiguous-boolean", "spec.provision.vars.a[0]")]
    assert only(result).hint == 'for a boolean write false, for text "off" in quotes'


def test_quoted_text_stays_text_where_text_fits() -> None:
    keys = "cpu: &a {cores: '2'}\nprovision: {script: provision/a/run.sh, vars: *a}\n"
    desired = read(service(VM + keys)).desired

    assert desired is not None
    provision = desired.services[ServiceName("web")].provision
    assert provision is not None
    assert provision.variables == '{"cores": "2"}'


def test_file_may_have_more_words_than_findings() -> None:
    services = [service(VM + "onBoot: yes\nagent: no\n", f"s{number}") for number in range(51)]

    assert loaded(*services).findings == ()


@pytest.mark.parametrize(
    ("clean", "typed", "place"),
    [
        ("  onBoot", "\u00a0\u00a0onBoot", "8:1"),
        ("onBoot: ", "onBoot:\u00a0", "8:10"),
        ("type: vm", "type: vm\u00a0", "5:11"),
        ("    cores", "  \u00a0\u00a0cores", "12:3"),
        ("kind: ", "kind:\u00a0", "2:6"),
    ],
)
def test_non_breaking_space_is_named_as_the_cause(clean: str, typed: str, place: str) -> None:
    finding = only(read(CLEAN.replace("qlop/v1", "qlop/v1 #\u00a0").replace(clean, typed)))

    assert (str(finding.origin), finding.message, finding.hint) == (
        f"web.yaml:{place}",
        "the non-breaking space (U+00A0) looks like a space, but YAML reads it as text",
        "replace it with a normal space",
    )


def test_invisible_characters_are_named_and_counted() -> None:
    finding = only(read(CLEAN.replace("true", "\u200btrue")))

    assert finding.message == "the zero width space (U+200B) is invisible"
    assert finding.hint == "remove it; 2 lines have such a character"


def test_harmless_non_breaking_space_is_not_blamed() -> None:
    assert only(read(CLEAN.replace('"no"', "a\u00a0b").replace("2GiB", "2GB"))).code == "malformed"


def test_pointer_of_git_lfs_is_not_sent_to_a_guest() -> None:
    pointer = file("version https://git-lfs.github.com/spec/v1\noid sha256:1\n", "provision/a/b")
    manifest = file(CLUSTER + "---\n" + service(VM + "provision: {script: provision/a/run.sh}\n"))

    result = load(SourceTree(root="", files=(manifest, SCRIPT, pointer)))

    assert result.desired is None
    assert only(result).message.startswith("provision/a/b is a pointer of Git LFS")


@pytest.mark.parametrize(
    ("typed", "cause"),
    [
        (f"```yaml\n{CLUSTER}", "a code fence of Markdown"),
        (f"{CLUSTER}\n```\n", "a code fence of Markdown"),
        (CLUSTER.replace("kind: Cluster", "kind: CLUSTER"), "CLUSTER is not a valid kind"),
        (f"# é\n{CLUSTER}".encode("cp1252"), "byte 0xe9 is not UTF-8 text"),
    ],
)
def test_unreadable_cluster_document_has_its_cause_and_is_not_missing(
    typed: str | bytes, cause: str
) -> None:
    assert cause in only(load(SourceTree(root="", files=(file(typed),)))).message
