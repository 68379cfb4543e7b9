//! What becomes of each field of a CronJob.

use crate::fields::{Table, refused, taken, warned};

/// The fields of the CronJob and of its `spec`.
pub(super) const CRON_JOB: Table = Table(&[
    taken("apiVersion kind status spec jobTemplate", "describes the CronJob"),
    taken("metadata", "gives the job its name and its namespace"),
    taken("schedule", "becomes the schedule"),
    taken("timeZone", "becomes the zone, which is UTC otherwise"),
    taken("concurrencyPolicy", "becomes `overlap`: `allow`, `queue_one` or `replace`"),
    taken("startingDeadlineSeconds", "limits how late a tick starts, after an outage or a run"),
    taken("suspend", "if true, the schedule is paused"),
    taken(
        "successfulJobsHistoryLimit failedJobsHistoryLimit",
        "Windlass keeps runs, with its own limits",
    ),
]);

/// The fields of `jobTemplate` and of its `spec`.
pub(super) const JOB: Table = Table(&[
    taken("spec template", "describes the job"),
    taken(
        "metadata ttlSecondsAfterFinished podReplacementPolicy manualSelector selector",
        "is not needed",
    ),
    taken("backoffLimit", "becomes the retries"),
    taken("activeDeadlineSeconds", "limits the time of all attempts together"),
    taken("completions parallelism", "more than one completion becomes an array"),
    taken("completionMode", "must be `NonIndexed`"),
    taken("suspend", "if true, the schedule is paused"),
    refused(
        "podFailurePolicy successPolicy backoffLimitPerIndex maxFailedIndexes",
        "use `retries` and `max_failed` in a job file",
    ),
]);

/// The fields of `template` and of its `spec`.
pub(super) const POD: Table = Table(&[
    taken("spec", "describes the pod"),
    taken(
        "metadata restartPolicy dnsPolicy schedulerName enableServiceLinks automountServiceAccountToken os shareProcessNamespace",
        "is not needed",
    ),
    taken("containers", "becomes the task; there must be only one"),
    taken("initContainers", "each becomes a task that runs before the next"),
    taken("volumes", "is read for each mount"),
    taken("hostPID hostIPC", "must be false"),
    taken("securityContext", "`runAsUser` and `runAsGroup` become the user in the container"),
    taken("terminationGracePeriodSeconds", "becomes the time between SIGTERM and SIGKILL"),
    taken("activeDeadlineSeconds", "limits the time of each attempt"),
    taken("nodeSelector nodeName", "chooses the nodes"),
    taken("hostNetwork", "chooses the network"),
    warned(
        "imagePullSecrets",
        "the first names the registry's secret, which you have to set to USER:PASSWORD",
    ),
    warned(
        "serviceAccount serviceAccountName",
        "is not applied: the task gets no token of Kubernetes",
    ),
    warned(
        "affinity tolerations topologySpreadConstraints priority* preemptionPolicy",
        "is not applied: the job may run on any node with an engine; a required affinity is refused",
    ),
    warned(
        "hostname subdomain setHostnameAsFQDN hostAliases dnsConfig",
        "is not applied: names resolve as the engine sets it up",
    ),
    refused("ephemeralContainers", "make each a task of a job file"),
    refused("runtimeClassName hostUsers", "changes the isolation, and is not supported"),
]);

/// The fields of the container.
pub(super) const CONTAINER: Table = Table(&[
    taken("image imagePullPolicy", "becomes the image, and when it is pulled"),
    taken("command args", "becomes the command"),
    taken("env envFrom", "sets variables"),
    taken("workingDir", "becomes the working directory"),
    taken("resources", "requests are reserved, and limits enforced"),
    taken("volumeMounts", "becomes the volumes"),
    taken("securityContext", "`runAsUser` and `runAsGroup` become the user in the container"),
    taken("name terminationMessage* resizePolicy", "is not needed"),
    warned("ports livenessProbe readinessProbe startupProbe tty stdin stdinOnce", "is not applied"),
    refused("lifecycle", "hooks are not run; make them part of the command"),
]);
