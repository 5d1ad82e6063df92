"""Run each job for dumps in a separate process, so that the daemon never hangs with it."""

import asyncio
from typing import Final

from qlop.adapters.system import workers
from qlop.features.dumps.run.job import Job, JobResult, Report

MODULE: Final = "qlop.features.dumps.run.worker"
_END_S: Final = 1.0


async def run(job: Job, report: Report = lambda _: None) -> JobResult:
    """Run ``job``, and return its result. ``report`` gets the name of each step.

    If this is cancelled, the job ends too.
    """
    process, ours = workers.spawn(MODULE)
    reader, writer = await asyncio.open_connection(sock=ours)
    try:
        writer.write(workers.packed(job))
        while True:
            match await workers.received(reader):
                case JobResult() as result:
                    return result
                case text:
                    report(str(text))
    except asyncio.IncompleteReadError, OSError:
        return JobResult(archive=None, problem="The process for dumps ended unexpectedly.")
    finally:
        writer.close()
        process.kill()
        # A process that hangs in a mount ends when the mount answers. It holds its lock until then.
        await asyncio.to_thread(workers.end, process, _END_S)
