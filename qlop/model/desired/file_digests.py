"""Identify manifest files by their content."""

from hashlib import sha256

from qlop.model.desired.manifest_files import SourceFile, SourceTree


def digest_of(file: SourceFile) -> bytes:
    """Return a digest of the content of a file."""
    return sha256(b"%d:%b" % (file.size_bytes, file.content)).digest()


def digest_of_tree(tree: SourceTree) -> bytes:
    """Return a digest of the names and contents of all files."""
    digest = sha256()
    for file in sorted(tree.files, key=lambda file: file.path):
        digest.update(sha256(file.path.encode("utf-8", "surrogateescape")).digest())
        digest.update(digest_of(file))
    return digest.digest()
