"""Load the manifests of three web servers behind two balancers, with changes."""

from pathlib import Path

from qlop.manifest.load import Loaded, load
from qlop.model.desired.manifest_files import SourceFile, SourceTree
from qlop.model.desired.state import Desired

BASE = Path(__file__).parents[2] / "scenarios/bases/balanced"
HOST = "host: web.example"
ADDRESS = "address: 10.0.20.20/24"
SINGLE = ((ADDRESS, ""), ("replicas: 2", "replicas: 1"))
Edit = tuple[str, str]


def loaded(*edits: Edit, more: str = "") -> Loaded:
    """Return the manifests after replacing texts. ``more`` is another document."""
    text = "---\n".join(file.read_text() for file in sorted(BASE.iterdir()))
    for old, new in edits:
        assert old in text, old
        text = text.replace(old, new)
    text += f"---\n{more}" if more else ""
    return load(
        SourceTree(
            root="site",
            files=(SourceFile(path="site.yaml", content=text.encode(), size_bytes=len(text)),),
        )
    )


def desired(*edits: Edit, more: str = "") -> Desired:
    """Return the desired state of valid manifests."""
    found = loaded(*edits, more=more)
    assert found.desired is not None, found.findings
    return found.desired


def second_service(publish: str) -> str:
    """Return the manifest of the published service ``api``."""
    text = (BASE / "web.yaml").read_text().partition("  publish:")[0]
    text = text.replace("name: web", "name: api").replace("20.1{", "20.3{")
    return f"{text}  publish: {publish}\n"
