"""Python runs this file at its start, because ``tests/sandbox/plugin.py`` puts it on the path."""

import os
import time

import sandbox_patches

sandbox_patches.install()
if sandbox_patches.PACED in os.environ:
    import paced_clock

    time.machine_time = paced_clock.install(os.environ[sandbox_patches.PACED]).time
