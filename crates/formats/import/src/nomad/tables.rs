//! What becomes of each field of a Nomad job.

use crate::fields::{Table, refused, taken, warned};

/// The fields of the file, the job, its group and its task.
pub(super) const JOB: Table = Table(&[
    taken("job", "gives the job its name"),
    taken("group task", "becomes the task; there must be only one"),
    taken("id name", "is a name"),
    taken("variable variables locals", "values are replaced, variables by their defaults"),
    taken("namespace", "becomes the namespace"),
    taken("type", "must be `batch`, or `sysbatch`, which runs on each node"),
    taken("priority", "becomes the priority"),
    taken("periodic", "becomes the schedules"),
    taken("count", "more than 1 becomes an array"),
    taken("driver", "must be `raw_exec`, `exec` or `docker`"),
    taken("config", "becomes the command"),
    taken("user", "becomes `run_as`, or with `docker` the user in the container"),
    taken("env", "sets variables"),
    taken("meta", "sets the variables `NOMAD_META_…`"),
    taken("template", "becomes a file of the job, or sets variables"),
    taken("volume volume_mount", "with `docker`, is mounted"),
    taken("resources", "is reserved on the node"),
    taken("restart reschedule", "becomes the retries"),
    taken("constraint", "chooses the nodes"),
    taken("kill_timeout", "becomes the time between SIGTERM and SIGKILL"),
    taken("logs", "Windlass keeps the output, with its own limits"),
    taken(
        "update migrate leader shutdown_delay all_at_once ephemeral_disk identity ui",
        "is not needed",
    ),
    taken(
        "status* stable version* submit_time create_index modify_index job_modify_index nomad_token_id",
        "is Nomad's own state, and is not needed",
    ),
    warned("region datacenters node_pool", "is not applied: the job may run on any node"),
    warned("affinity spread", "is not applied: no node is preferred"),
    warned("kill_signal", "is not applied: the processes get SIGTERM"),
    warned("service consul", "nothing is registered in Consul"),
    warned("network", "is not applied: the task gets no ports"),
    warned(
        "disconnect max_client_disconnect stop_after_client_disconnect prevent_reschedule_on_lost",
        "is not applied: the node's lease decides when a task is lost",
    ),
    refused(
        "artifact dispatch_payload",
        "nothing is downloaded for a task; install its files on the nodes",
    ),
    refused(
        "vault secret identities",
        "Vault and workload identities are not supported; give the job secrets",
    ),
    refused(
        "parameterized lifecycle multiregion schedule scaling dynamic csi_plugin",
        "changes what runs or when, and is not supported",
    ),
    refused("stop parent_id", "the job is stopped, or is one run of a periodic job"),
]);

/// The fields of the blocks that are read field by field.
pub(super) const BLOCKS: Table = Table(&[
    taken("periodic.cron periodic.crons", "each expression becomes a schedule"),
    taken("periodic.time_zone", "becomes the zone"),
    taken("periodic.prohibit_overlap", "if true, a tick during a run is skipped"),
    taken("periodic.enabled", "if false, the schedules are paused"),
    taken("periodic.spec_type", "must be `cron`"),
    taken("config.command config.args", "becomes the command"),
    taken("config.work_dir", "becomes the working directory"),
    taken("config.image config.force_pull", "becomes the image, and when it is pulled"),
    taken("config.entrypoint", "replaces the entry point of the image"),
    taken("config.network_mode", "chooses the network of the container"),
    taken("config.volumes config.mount config.mounts", "is mounted"),
    taken("config.privileged", "must be false"),
    taken(
        "config.init config.image_pull_timeout config.logging config.labels config.auth_soft_fail",
        "is not needed",
    ),
    taken(
        "resources.memory_max",
        "with `docker`, limits the memory; otherwise `resources.memory` does",
    ),
    taken("resources.cores", "reserves this many CPUs"),
    taken("resources.memory", "reserves this many MiB"),
    taken("restart.attempts reschedule.attempts", "counts towards the retries"),
    taken("restart.delay", "becomes the delay between retries"),
    taken("restart.mode reschedule.unlimited", "a run fails after its last retry"),
    taken(
        "restart.interval restart.render_templates reschedule.interval reschedule.delay reschedule.delay_function reschedule.max_delay",
        "is not needed: retries are counted for each run, and have one delay",
    ),
    warned("resources.cpu", "reserves one CPU for each 2,000 MHz, which is an estimate"),
    warned("resources.disk resources.secrets resources.numa", "is not applied"),
    warned(
        "config.pid_mode config.ipc_mode config.cap_add config.cap_drop config.oom_score_adj config.cgroup*",
        "is not applied",
    ),
    warned(
        "config.ports config.port_map config.hostname config.dns_* config.extra_hosts config.readonly_rootfs config.shm_size config.tty config.interactive",
        "is not applied: the container has the defaults of its engine",
    ),
    refused(
        "config.auth",
        "a password must not be part of a job; name a `registry_secret` in a job file",
    ),
    refused("config.devices config.load", "is not supported"),
    refused("resources.device", "devices are not assigned; use a counted resource"),
]);
