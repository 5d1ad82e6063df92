"""Say why a file could not be fetched, what helps, and when qlop tries again."""

from datetime import timedelta

from qlop.model.history.records import Failure
from qlop.model.pauses import grown

_FIRST_PAUSE, _LONGEST_PAUSE = timedelta(minutes=15), timedelta(days=1)

_AFTER_DOWNLOAD = {
    "checksum mismatch": "The file is not the expected one, so it was discarded. Compare checksum"
    " in the manifest with the publisher's, or write the url of another mirror.",
    "failed to verify file": "PVE can't read this image. Correct url or format in the manifest.",
    "qemu-img: ": "PVE can't read this image. Correct url or format in the manifest.",
    "can't be unpacked": "The file does not fit the ending of its name. Correct url in the manifest.",
    "it is a web page": "Write the url of the image itself. If the url is correct, check whether a"
    " proxy or a web filter blocks it for the machine of qlop.",
    "can't boot from this file": "Write the url of an ISO file, or of a disk image in qcow2, raw or"
    " vmdk. If the file is compressed, its name must end in .xz, .gz, .zst or .bz2.",
    "the file is larger than": "Correct url in the manifest. Or copy the image to a storage by hand,"
    " and write its volume as the source.",
    "no space left": "Free space on the storage, or name another one in imageStorage of the"
    " Cluster document.",
    "upload was interrupted": "Check the network to the node, the free space in /var/tmp there,"
    " and the size limit of a proxy.",
    "too large for the proxy": "Allow large requests in the proxy, or write the nodes themselves"
    " into api.endpoints.",
}
"""Errors that show only after the whole file was transferred, and their remedies."""

_OTHERS = {
    "failed to stat '/var/tmp/pveupload": "PVE took too long, and discarded the upload. Check that"
    " this node is in api.endpoints, and its load.",
    "is too slow": "Check the connection to this server, or write another mirror in the manifest.",
    "no space on storage": _AFTER_DOWNLOAD["no space left"],
    "can't keep the download": "Free space in this folder, on the machine of qlop.",
    "no checksum in": "Correct checksum in the manifest: write the digits, or the URL of the"
    " publisher's file with checksums.",
    "index of container archives": "As root on this node: `pveam update`. A new system may"
    " require a newer PVE. Or write url and checksum of an archive in the manifest.",
    "error 40": "The server does not offer this file. Correct url or checksum in the manifest.",
    "manifest unknown": "The registry does not have this tag. Correct url in the manifest.",
    "skopeo": "Check the name of the image, that the node can reach its registry without a login,"
    " and that skopeo is installed there. PVE does not use the proxy of the datacenter for this.",
    "qlop can't read": "Check that the machine of qlop can reach this server, or set https_proxy"
    " for qlop. Or write another mirror in the manifest.",
    "download failed": "Check that the node can reach this server, or set the HTTP proxy in the"
    " options of the datacenter. For https, the proxy requires PVE 8.4 or newer."
    " Or write another mirror in the manifest.",
}


def download_remedy(failure: Failure) -> str:
    """Return what helps after a failure, empty if that is unknown."""
    message, known = failure.message.lower(), _AFTER_DOWNLOAD | _OTHERS
    return next((text for error, text in known.items() if error in message), "")


def least_download_pause(failure: Failure) -> timedelta:
    """Return the pause that keeps qlop from transferring a useless file again and again."""
    if not any(error in failure.message.lower() for error in _AFTER_DOWNLOAD):
        return timedelta()
    return grown(_FIRST_PAUSE, _LONGEST_PAUSE, failure.count - 1, factor=4)
