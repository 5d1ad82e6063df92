"""Python runs this file at its start, because ``tests/sandbox/plugin.py`` puts it on the path."""

import sandbox_patches

sandbox_patches.install()
