"""Convert the references of a service to secrets. Nothing is decrypted here."""

from collections.abc import Iterator, Mapping
from hashlib import sha256

from qlop.manifest.schema.secrets import FileSecret, Header, Password, SecretUse
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.yaml.positions import Path
from qlop.model.guest import variables
from qlop.model.secrets import secret
from qlop.model.secrets.secret import SecretKind, SecretRef

_VERSION_DIGITS = 10


def uses(spec: ServiceSpec) -> Iterator[tuple[Path, SecretUse]]:
    """Yield each place of a service that may name a secret."""
    if spec.cloud_init is not None and spec.cloud_init.password is not None:
        yield ("cloudInit", "password"), spec.cloud_init.password
    if spec.container is not None and spec.container.password is not None:
        yield ("container", "password"), spec.container.password
    if spec.container is not None and spec.container.env:
        for name, declared in spec.container.env.items():
            yield ("container", "env", name), declared
    if spec.provision is not None and spec.provision.secrets:
        for name, variable in spec.provision.secrets.items():
            yield ("provision", "secrets", name), variable
    for number, check in enumerate(spec.health or ()):
        headers = check.http.headers if check.http is not None else None
        for position, header in enumerate(headers or ()):
            yield ("health", number, "http", "headers", position), header
    for number, file in enumerate(spec.files or ()):
        for position, use in enumerate(file.secrets or ()):
            yield ("files", number, "secrets", position), use


def used_secrets(spec: ServiceSpec) -> frozenset[SecretRef]:
    """Return the secrets that a service uses."""
    return frozenset(filter(None, (_reference(use) for _, use in uses(spec))))


def header(part: Header) -> tuple[str, str | SecretRef]:
    """Return the name and the value of a header."""
    return part.name, _reference(part) or part.value or ""


def secret_options(spec: ServiceSpec, files: Mapping[str, bytes]) -> dict[str, str]:
    """Return the options of a valid service that may name secrets: variables, or a VM's password."""
    if spec.container is not None and spec.container.env is not None:
        entries = {
            name: _with_version(one, files) if one.value is None else variables.quoted(one.value)
            for name, one in spec.container.env.items()
        }
        return {variables.OPTION: variables.text_of(entries)}
    part = spec.cloud_init.password if spec.cloud_init is not None else None
    return {} if part is None else {secret.PASSWORD_OPTION: _with_version(part, files)}


def root_password(spec: ServiceSpec, files: Mapping[str, bytes]) -> dict[str, str]:
    """Return the parameter that stands for the root password of a valid container."""
    part = spec.container.password if spec.container is not None else None
    return {} if part is None else {secret.ROOT_PASSWORD: _with_version(part, files)}


def placeholder(use: FileSecret, files: Mapping[str, bytes]) -> str:
    """Return the text that stands for a valid secret in the content of a file."""
    return f"{{{_with_version(use, files)}}}"


def reference_of(use: SecretUse) -> SecretRef:
    """Return the secret that a valid ``use`` names."""
    reference = _reference(use)
    assert reference is not None, "a use without a name has a finding"
    return reference


def _with_version(part: SecretUse, files: Mapping[str, bytes]) -> str:
    """Return the name and the version of a secret.

    The default version is a digest of the encrypted file. Encryption uses a random key, so the
    digest does not help to guess the secret.
    """
    reference = reference_of(part)
    declared = part.version if isinstance(part, Password | FileSecret) else None
    version = str(declared or 1)
    if declared is None and reference.kind is SecretKind.ENCRYPTED:
        version = sha256(files[reference.name]).hexdigest()[:_VERSION_DIGITS]
    return secret.option_value(reference, version)


def _reference(use: SecretUse) -> SecretRef | None:
    has_lines = isinstance(use, FileSecret)
    if use.secret is not None:
        return SecretRef(kind=SecretKind.ENCRYPTED, name=use.secret, has_lines=has_lines)
    if use.local_secret is not None:
        return SecretRef(kind=SecretKind.LOCAL, name=use.local_secret, has_lines=has_lines)
    return None
