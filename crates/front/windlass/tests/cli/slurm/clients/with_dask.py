"""Two workers of Dask as jobs, used directly and through joblib."""

import joblib
from dask_jobqueue import SLURMCluster
from distributed import Client

if __name__ == "__main__":
    options = {"host": "127.0.0.1", "dashboard_address": None}
    extra = ["--host", "127.0.0.1", "--no-dashboard"]
    with (
        SLURMCluster(cores=1, memory="500MB", scheduler_options=options, worker_extra_args=extra) as cluster,
        Client(cluster) as client,
    ):
        cluster.scale(jobs=2)
        client.wait_for_workers(2, timeout=300)
        squares = client.gather(client.map(lambda x: x * x, range(10)))
        with joblib.parallel_config(backend="dask"):
            print(sum(squares), joblib.Parallel()(joblib.delayed(abs)(-x) for x in range(3)))
