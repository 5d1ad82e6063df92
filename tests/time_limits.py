"""Give the limits of real waits. A limit only ends a test that hangs."""

import os

SHARES_PROCESSOR = "QLOP_TEST_SHARES_PROCESSOR"
"""The variable that is set while several shards run at once."""
IN_CI = os.environ.get("CI", "").lower() in {"1", "true", "yes"}

_IS_PARALLEL = SHARES_PROCESSOR in os.environ or "PYTEST_XDIST_WORKER" in os.environ
SLOWDOWN = 4 if IN_CI or _IS_PARALLEL else 1
"""The factor for all limits. It is larger if the test shares the processor."""

TIMEOUT_S = 90.0 * SLOWDOWN
"""The limit of one wait. It ends before that of the test, so that the wait can give its reason."""
