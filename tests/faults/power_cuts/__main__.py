"""Cut the power of nodes at random moments, ten times for each seed. Every fourth seed has PVE 8.

python -m tests.faults.power_cuts [--cuts 1000] [--seed 1] [--transcript]

Three nodes with local ZFS run a VM and two containers with ``survive``. The cuts also come during
drains, rollouts and swaps. People only do what qlop asks for. The command checks:

- No guest is on a node without its disks, and none runs twice.
- No failover loses more than ``maxDataLoss`` without an earlier notification, unless qlop was off.
- If nothing else is wrong, each guest runs within five minutes, and gets fresh copies later.
"""

import argparse
import sys
from collections import Counter

from tests.faults.power_cuts import cuts, run

CUTS_OF_A_SEED = 10


def main() -> int:
    """Print each failure with its cut, and what has happened. Return 1 after a failure."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cuts", type=int, default=1000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--transcript", action="store_true")
    options = parser.parse_args()
    reached: Counter[str] = Counter()
    seed = options.seed
    while left := options.cuts - reached["cuts"]:
        chosen = cuts.chosen(seed, min(left, CUTS_OF_A_SEED))
        outcome = run.play(chosen, seed=seed, is_pve_8=seed % 4 == 0)
        reached += outcome.reached
        lines = [outcome.transcript] * options.transcript
        if outcome.failures:
            reached["failed"] += 1
            done = outcome.reached["cuts"]
            lines += [
                f"seed {seed}, cut {done}: {chosen[done - 1] if done else 'before the first'}"
            ]
            lines += [f"  {failure}" for failure in dict.fromkeys(outcome.failures)]
        print("".join(f"{line}\n" for line in lines), end="", flush=True)  # noqa: T201
        if not outcome.reached["cuts"]:
            break
        seed += 1
    print(", ".join(f"{name}: {count}" for name, count in sorted(reached.items())))  # noqa: T201
    return 1 if reached["failed"] else 0


if __name__ == "__main__":
    sys.exit(main())
