"""A workflow of Toil in which one job needs a GPU."""

import os

from toil.common import Toil
from toil.job import Job


def train() -> str:
    return os.environ["CUDA_VISIBLE_DEVICES"]


def start(job: Job) -> object:
    return job.addChildFn(train, accelerators=[{"kind": "gpu", "count": 1}]).rv()


if __name__ == "__main__":
    options = Job.Runner.getDefaultArgumentParser().parse_args()
    with Toil(options) as toil:
        print(toil.start(Job.wrapJobFn(start)))
