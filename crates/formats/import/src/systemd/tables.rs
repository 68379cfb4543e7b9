//! What becomes of each field of a timer and of its service.

use crate::fields::{Table, refused, sandboxing, taken, warned};

/// The section `[Timer]`.
pub(super) const TIMER: Table = Table(&[
    taken("OnCalendar", "becomes a schedule"),
    taken("Persistent", "if true, the latest tick of an outage runs afterwards"),
    taken("Unit", "names the service"),
    taken("DeferReactivation", "if true, a tick during a run is skipped instead of waiting"),
    taken(
        "AccuracySec FixedRandomDelay RemainAfterElapse",
        "is not needed: runs start at their ticks",
    ),
    warned(
        "OnUnitActiveSec",
        "becomes a fixed interval that counts from the import, not from the last start",
    ),
    warned(
        "OnUnitInactiveSec",
        "becomes a fixed interval that counts from the import, not from the end of a run",
    ),
    warned(
        "OnBootSec OnStartupSec OnActiveSec",
        "is left out: no run starts with the machine or the timer",
    ),
    warned(
        "RandomizedDelaySec RandomizedOffsetSec",
        "runs are not delayed; `H` in a schedule spreads them",
    ),
    warned("WakeSystem", "a suspended machine is not woken"),
    refused("OnClockChange OnTimezoneChange", "no job starts on such an event"),
]);

/// The section `[Service]`.
pub(super) const SERVICE: Table = Table(&[
    taken("Type", "`oneshot`, `simple`, `exec` and `idle` are ordinary processes"),
    taken("ExecStart", "becomes the command"),
    taken(
        "ExecCondition",
        "runs first; a code from 1 to 128 skips the rest, and a higher one or a signal fails the run",
    ),
    taken("ExecStartPre ExecStartPost", "runs in order with `ExecStart=`, in one shell script"),
    taken("User", "becomes `run_as`"),
    taken("Group", "must be the user's own group"),
    taken("WorkingDirectory", "becomes the working directory"),
    taken("Environment", "sets variables"),
    warned("EnvironmentFile", "is read during the import, and copied into the job"),
    taken("Nice UMask", "is set for the process"),
    taken(
        "LimitAS LimitCORE LimitCPU LimitDATA LimitFSIZE LimitMEMLOCK LimitMSGQUEUE LimitNOFILE LimitNPROC LimitRSS LimitRTPRIO LimitRTTIME LimitSIGPENDING LimitSTACK",
        "becomes a resource limit of the process",
    ),
    taken("TimeoutStartSec", "becomes the timeout, with `Type=oneshot`"),
    taken("RuntimeMaxSec", "becomes the timeout, except with `Type=oneshot`"),
    taken("TimeoutStopSec", "becomes the time between SIGTERM and SIGKILL"),
    taken("TimeoutSec", "is read as both `TimeoutStartSec=` and `TimeoutStopSec=`"),
    taken("SuccessExitStatus", "these exit codes count as success; needs a single command"),
    taken("Restart RestartSec", "`no` means no retries, and `on-failure` four with this delay"),
    taken("RemainAfterExit", "must be false, or the timer would start the service only once"),
    taken("StandardInput", "must be `null`: the input is empty"),
    taken(
        "StandardOutput StandardError Syslog* LogLevelMax LogExtraFields LogRateLimit*",
        "Windlass keeps the output instead of the journal; a file is refused",
    ),
    warned(
        "KillMode KillSignal SendSIGKILL SendSIGHUP",
        "all processes get SIGTERM, and then SIGKILL; a mode that spares some is refused",
    ),
    sandboxing(
        "Protect* Private* Restrict* SystemCall* NoNewPrivileges LockPersonality MemoryDenyWriteExecute CapabilityBoundingSet ReadOnly* ReadWrite* Inaccessible* NoExecPaths ExecPaths Device* IPAddress* ProcSubset RemoveIPC KeyringMode SecureBits DynamicUser AppArmorProfile SELinuxContext",
    ),
    warned(
        "CPU* IO* BlockIO* Memory* Tasks* OOM* ManagedOOM* Allowed* Slice Limit* TimerSlackNSec",
        "is not applied: the process runs without this limit or priority",
    ),
    warned("StartLimit* IgnoreSIGPIPE NotifyAccess TimeoutStopFailureMode", "is not applied"),
    refused(
        "SupplementaryGroups AmbientCapabilities PAMName",
        "the process would have only the rights of its user",
    ),
    refused(
        "StateDirectory* CacheDirectory* LogsDirectory* RuntimeDirectory* ConfigurationDirectory*",
        "the directory would not be created, and its variable would not be set",
    ),
    refused(
        "PassEnvironment",
        "the variables of systemd are not known; set them with `Environment=`",
    ),
    refused("UnsetEnvironment", "variables cannot be removed"),
    refused("ExecStop ExecStopPost ExecReload", "nothing runs after a task has ended"),
    refused(
        "LoadCredential* SetCredential* ImportCredential",
        "credentials are not passed; give the job secrets",
    ),
    refused(
        "Root* Bind* TemporaryFileSystem Mount* NetworkNamespacePath",
        "the process would see other files or networks",
    ),
]);

/// The sections `[Unit]` and `[Install]` of both files.
pub(super) const UNIT: Table = Table(&[
    taken("Description Documentation", "is not needed"),
    taken(
        "WantedBy RequiredBy Also Alias DefaultInstance DefaultDependencies RefuseManual*",
        "is not needed: a job needs no enabling",
    ),
    taken(
        "ConditionPathExists ConditionPathIsDirectory ConditionFileNotEmpty ConditionFileIsExecutable",
        "is tested before the command; a run succeeds without it if the test fails",
    ),
    taken(
        "AssertPathExists AssertPathIsDirectory AssertFileNotEmpty AssertFileIsExecutable",
        "is tested before the command; a run fails if the test fails",
    ),
    warned("After Before PartOf", "other units are not waited for or stopped"),
    warned(
        "Wants* Requires* Requisite BindsTo Conflicts",
        "is not applied; a service may name only targets here",
    ),
    refused("OnFailure* OnSuccess*", "no unit would be started; an alert can start a job instead"),
    warned("StartLimit* JobTimeout* IgnoreOnIsolate CollectMode", "is not applied"),
    refused("Condition* Assert*", "cannot be tested, so the job would run when it should not"),
]);
