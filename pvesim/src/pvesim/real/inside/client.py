"""Pass a call of ``systemctl``, ``apt-get`` or a similar program to the init process."""

import sys

from pvesim.real.inside import channel


def main() -> int:
    """Print the answer of the init process, and return its exit status."""
    name = sys.argv[0].rpartition("/")[2]
    try:
        with channel.request(channel.SOCKET, "program", name, sys.argv[1:]) as connection:
            status, out, errors = channel.receive(connection)
    except PermissionError:
        status, out, errors = 1, "", f"{name}: Access denied\n"
    sys.stdout.write(out)
    sys.stderr.write(errors)
    return int(status)
