//! The pages of the commands that submit jobs.

use super::Page;

/// What only tunes the speed of a job or allows Slurm a choice, and what Windlass does anyway. By default, Slurm
/// ignores `--core-spec` and `--thread-spec` too.
const HARMLESS: &str = "--acctg-freq= --contiguous -S,--core-spec= --cpu-freq= --delay-boot= --gpu-freq= \
    --gres-flags= --mcs-label= --mem-bind= --network= --ntasks-per-socket= -s,--oversubscribe --power= --profile= \
    --switches= --thread-spec= --time-min= --use-min-nodes -v,--verbose";

const REFUSED: &[(&str, &str)] = &[
    ("--bb= --bbf=", "Windlass has no burst buffers"),
    ("--cluster-constraint=", "there is one cluster; `--constraint` chooses among its nodes"),
    ("--container=", "`windlass run --image` and `--rootfs` run containers"),
    ("--deadline=", "`windlass run --total-timeout` ends a run that takes too long, with its wait"),
    (
        "--gid= --uid=",
        "a job runs as the user of its token or rule; `windlass run --run-as` names another",
    ),
    ("--gpus-per-socket=", "nodes have no sockets here; use `--gpus-per-node`"),
    (
        "--hostfile=",
        "unset `SLURM_HOSTFILE`, and name the nodes with `--nodefile`; ranks fill them in turn",
    ),
    ("--priority=", "`--nice` lowers it, and `windlass priority` changes it"),
    ("--reboot", "Windlass does not restart machines"),
];

const X11: (&str, &str) =
    ("--x11[=]", "`windlass port-forward --stdio` lets ssh reach a server in the job");

const VARIABLES: &str = "ACCOUNT:account= CONSTRAINT:constraint= CONTAINER:container= \
    CPUS_PER_GPU:cpus-per-gpu= EXCLUSIVE:exclusive GPU_BIND:gpu-bind= GPUS:gpus= GPUS_PER_NODE:gpus-per-node= \
    GPUS_PER_TASK:gpus-per-task= GRES:gres= HINT:hint= MEM_PER_CPU:mem-per-cpu= MEM_PER_GPU:mem-per-gpu= \
    MEM_PER_NODE:mem= OVERCOMMIT:overcommit PARTITION:partition= QOS:qos= RESERVATION:reservation= SIGNAL:signal= \
    THREADS_PER_CORE:threads-per-core= TIMELIMIT:time= WCKEY:wckey= BURST_BUFFER:bb= NO_KILL:no-kill \
    SPREAD_JOB:spread-job /SLURM_HOSTFILE:hostfile=";

pub(super) const SBATCH: Page = Page {
    harmless: &[HARMLESS, "--wait-all-nodes="],
    refused: &[
        REFUSED,
        &[
            ("--batch=", "`--constraint` holds for all nodes, and so for that of the script"),
            ("--export-file=", "read the file into your shell, or use `--export`"),
        ],
    ],
    variables: (
        "SBATCH",
        &[
            VARIABLES,
            "ARRAY_INX:array= DISTRIBUTION:distribution= ERROR:error= EXPORT:export= IGNORE_PBS:ignore-pbs INPUT:input= \
            JOB_NAME:job-name= NO_REQUEUE:no-requeue OPEN_MODE:open-mode= OUTPUT:output= REQUEUE:requeue WAIT:wait \
            BATCH:batch= CLUSTERS:clusters= GET_USER_ENV:get-user-env /SLURM_UMASK:umask=",
        ],
    ),
};

pub(super) const SALLOC: Page = Page {
    harmless: &[
        HARMLESS,
        "--bell --no-bell --get-user-env[=] -K,--kill-command[=] --wait-all-nodes=",
    ],
    refused: &[
        REFUSED,
        &[
            X11,
            (
                "--no-shell",
                "`sbatch --wrap 'sleep infinity'` holds room, and `windlass exec` enters it",
            ),
        ],
    ],
    variables: ("SALLOC", &[VARIABLES, "CLUSTERS:clusters= IMMEDIATE:immediate="]),
};

pub(super) const SRUN: Page = Page {
    harmless: &[
        HARMLESS,
        "--accel-bind= --compress[=] -X,--disable-status --exact --msg-timeout= --quit-on-interrupt \
        --slurmd-debug= -T,--threads= -u,--unbuffered --bcast-exclude=",
    ],
    refused: &[
        REFUSED,
        &[
            X11,
            (
                "--bcast[=] --send-libs[=]",
                "put the program on a shared disk, or use `windlass run --upload`",
            ),
            (
                "--prolog= --epilog= --task-prolog= --task-epilog=",
                "call it from the script or from the task",
            ),
            (
                "--het-group= --multi-prog",
                "start a script that chooses its program by `$SLURM_PROCID`",
            ),
            ("-Z,--no-allocate", "every task needs room; `windlass exec` enters a running job"),
            ("--resv-ports[=]", "a job on several nodes has a port in `$WINDLASS_GANG_PORT`"),
            ("--test-only", "`sbatch --test-only` tells where a job would run"),
        ],
    ],
    variables: (
        "SLURM",
        &[
            VARIABLES,
            "/SRUN_CPUS_PER_TASK:cpus-per-task= DEPENDENCY:dependency= DISTRIBUTION:distribution= EPILOG:epilog= \
            EXPORT_ENV:export= /SRUN_EXPORT_ENV:export= IMMEDIATE:immediate= JOB_NAME:job-name= JOB_NUM_NODES:nodes= \
            NNODES:nodes= KILL_BAD_EXIT:kill-on-bad-exit LABELIO:label MPI_TYPE:mpi= NPROCS:ntasks= NTASKS:ntasks= \
            NTASKS_PER_GPU:ntasks-per-gpu= NTASKS_PER_NODE:ntasks-per-node= OVERLAP:overlap PROLOG:prolog= \
            REMOTE_CWD:chdir= WORKING_DIR:chdir= STDERRMODE:error= STDINMODE:input= STDOUTMODE:output= STEP_GRES:gres= \
            TASK_EPILOG:task-epilog= TASK_PROLOG:task-prolog= WAIT:wait= BCAST:bcast OPEN_MODE:open-mode= \
            RESV_PORTS:resv-ports SEND_LIBS:send-libs /SRUN_CONTAINER:container= UMASK:umask=",
        ],
    ),
};
