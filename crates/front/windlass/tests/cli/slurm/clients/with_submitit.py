"""Calls, an array, an exception, a checkpoint and a cancel; with an argument, two nodes instead."""

import os
import subprocess
import sys
import time

import submitit


class Resumable:
    def __call__(self, rounds: int = 0) -> tuple[int, str | None]:
        if rounds == 0:
            open("started", "w").close()
            time.sleep(600)
        return rounds, os.environ.get("SLURM_RESTART_COUNT")

    def checkpoint(self, rounds: int = 0) -> submitit.helpers.DelayedSubmission:
        return submitit.helpers.DelayedSubmission(self, rounds + 1)


def place() -> tuple[int, int, int, int]:
    job = submitit.JobEnvironment()
    return job.global_rank, job.local_rank, job.node, len(job.hostnames)


executor = submitit.AutoExecutor(folder="logs")
executor.update_parameters(timeout_min=60, mem_gb=1)
assert executor.cluster == "slurm"
if sys.argv[1:]:
    executor.update_parameters(nodes=2, tasks_per_node=2)
    print(executor.submit(place).results())
    sys.exit()

total = executor.submit(lambda a, b: a + b, 5, 7)
squares = executor.map_array(lambda x: x * x, range(4))
broken = executor.submit(lambda: 1 / 0)
print(total.result(), [job.result() for job in squares], type(broken.exception()).__name__)

resumable = executor.submit(Resumable())
while not os.path.exists("started"):
    time.sleep(0.05)
subprocess.run(["scancel", resumable.job_id, "--signal", "USR2"], check=True)
print(resumable.result())

executor.update_parameters(slurm_additional_parameters={"hold": True})
held = executor.submit(abs, 1)
held.cancel()
print(held.get_info(mode="force")["State"])
