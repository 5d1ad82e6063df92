"""Check that qlop can use the secrets of the manifests."""

from collections.abc import Iterator

from qlop.model.check_result import CheckResult, failure, passed
from qlop.model.desired.state import Desired
from qlop.model.units import counted
from qlop.secrets.store import SecretStore
from qlop.settings.settings import SecretSettings
from qlop.system import age


def check_secrets(settings: SecretSettings, desired: Desired | None) -> Iterator[CheckResult]:
    """Yield the results for the key and for each secret that can't be used."""
    if settings.key is not None:
        try:
            age.recipients_of(settings.key.get_secret_value())
        except age.AgeError as error:
            yield failure(
                f"The key for secrets is invalid: {error}.", "Restore it from your copy."
            )
    if desired is None:
        return
    unusable = SecretStore(settings).use(desired)
    yield from map(failure, unusable.values())
    used = {secret for service in desired.services.values() for secret in service.secrets}
    if used and not unusable:
        yield passed(f"qlop can read the {counted(len(used), 'secret')} of the manifests.")
