"""Run the commands that spoil cloud images, or the package mirror of the guests."""

from pvesim.cluster import Cluster
from pvesim.core.software import Flaw

HELP = """\
images no-boot | no-growth | keeps-machine-id | keeps-host-keys | ok
                                                 the flaws of cloud images that are imported later
packages down | up                               guests can't reach their package mirror, or can
"""


def images(cluster: Cluster, words: list[str]) -> str:
    """Run ``images FLAW…``."""
    flaws = [Flaw(word) for word in (words[0], *words[1:]) if word != "ok"]
    cluster.world.image_flaws = frozenset(flaws)
    return f"cloud images from now on: {', '.join(words)}"


def packages(cluster: Cluster, words: list[str]) -> str:
    """Run ``packages down | up``."""
    cluster.world.has_package_mirror = {"up": True, "down": False}[words[0]]
    return f"the package mirror is {words[0]}"
