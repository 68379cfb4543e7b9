"""pysqa and executorlib, as their documentation uses them."""

import os
import time
from pathlib import Path

from executorlib import SlurmClusterExecutor, SlurmJobExecutor
from pysqa import QueueAdapter


def gpus() -> str:
    import os

    return os.environ["CUDA_VISIBLE_DEVICES"]


def with_pysqa() -> None:
    queue, here = QueueAdapter(queue_type="slurm"), os.getcwd()
    first = queue.submit_job(job_name="first", working_directory=here, cores=1, command="sleep 600")
    while queue.get_status_of_job(first) != "running":
        time.sleep(0.1)
    print([name.strip() for name in queue.get_queue_status().jobname], end=" ")
    queue.delete_job(first)
    while queue.get_status_of_job(first) is not None:
        time.sleep(0.1)
    command = "echo $SLURM_JOB_NAME"
    last = queue.submit_job(job_name="last", working_directory=here, cores=1, command=command)
    while queue.get_status_of_job(last) is not None:
        time.sleep(0.1)
    print(Path("time.out").read_text().split()[-1])


if "SLURM_JOB_ID" in os.environ:
    with SlurmJobExecutor(max_workers=1) as steps:
        print(steps.submit(gpus, resource_dict={"gpus_per_core": 1}).result())
else:
    with_pysqa()
    with SlurmClusterExecutor(cache_directory="cache") as jobs:
        print(jobs.submit(pow, jobs.submit(sum, [2, 3]), 2).result())
