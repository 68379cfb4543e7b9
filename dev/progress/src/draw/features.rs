//! The features that worlds are made of.
//!
//! Each world has only some of them. Its jobs then meet each other in the same few features again
//! and again, which finds more than a little of everything would.

use crate::random::Random;

/// Defines an enum of features, each with the percentage of the worlds that have it.
///
/// A feature that is marked with `fork` takes no number from the generator of the world. Adding it
/// thus changes only the worlds that get it.
macro_rules! features {
    ($(#[$doc:meta])* $name:ident { $($(#[$about:meta])* $variant:ident $percent:literal $($fork:ident)?,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum $name {
            $($(#[$about])* $variant,)*
        }

        impl $name {
            pub(crate) const ALL: &[($name, u64)] = &[$(($name::$variant, $percent),)*];

            /// The features of one world, which include those of its theme.
            pub(crate) fn draw(random: &Random, of_theme: &[$name]) -> Vec<$name> {
                let fork = random.fork();
                let marks = [$(stringify!($($fork)?),)*];
                let drawn = Self::ALL.iter().zip(marks).filter(|((feature, percent), mark)| {
                    let random = if mark.is_empty() { random } else { &fork };
                    random.chance(percent * 10) || of_theme.contains(feature)
                });
                drawn.map(|((feature, _), _)| *feature).collect()
            }
        }
    };
}

features! {
    /// What a job asks for, or what it does when it runs.
    JobFeature {
        Memory 30,
        Gpus 40,
        GpuShare 30,
        Licence 15,
        Lock 40,
        MoreMemory 30,
        RequiredLimits 12,
        Constraint 50,
        Prefer 15,
        NamedNodes 15,
        Policy 20,
        Headroom 15,
        MeasuredLoad 12,
        FailWhenFull 15,
        Preemptible 70,
        Checkpoint 30,
        Terminal 20,
        Port 15,
        Image 12,
        Directory 12,

        Array 50,
        Gang 40,
        EachNode 40,
        Reboots 15,
        Parallel 30,
        MaxFailed 15,

        Timeout 70,
        PendingTimeout 15,
        TotalTimeout 15,
        Retries 30,
        Poll 15,
        OnLost 15,
        AtMostOnce 12,

        Graph 20,
        ElementWise 15,
        FanOut 12,
        Finally 12,
        Approval 12,
        RunParallel 15,
        RunTimeout 12,
        After 12,
        Delayed 12,
        Held 12,
        /// Runs with the same name share their guessed run times.
        Named 25,
        Staged 12,
        Schedule 20,
        Watch 12,

        Endless 30,
        /// It submits a job like any other client, and waits for it.
        Driver 15,
        /// It submits a small child, and waits for it.
        Parent 20,
        /// A small parent submits it, and waits for it.
        Child 35,
        SlowStart 20,
        Fails 25,
        BadNode 15,
        /// It starts in a directory that a node may lose.
        SharedDirectory 25 fork,
        /// It may run on a drained node, and so names its nodes or runs on each.
        AllowDrained 20 fork,
    }
}

features! {
    /// How a cluster is set up.
    Setting {
        Pools 50,
        PoolMin 15,
        Processor 12,
        /// Two nodes have the same name.
        Namesakes 12,
        TaskLimit 12,
        GpuSlice 12,
        RefusedSize 10,
        OldNode 12,
        ForeignLoad 15,
        Prefetch 30,
        Stream 50,
        FairShare 50,
        Weights 20,
        NoGuesses 12,
        CpuQuota 35,
        MemoryQuota 15,
        GpuQuota 15,
        RunQuota 12,
        TimeQuota 20,
        PriorityQuota 12,
        NoPreemption 12,
        TaskQuota 15 fork,
        BoundMemory 12 fork,
        /// Each owner gets the jobs of `Jobs::exclusive_series`, and each quota limits GPUs.
        Exclusive 12 fork,
    }
}

features! {
    /// What happens to a cluster while jobs arrive.
    Incident {
        NewLeader 60,
        ShiftTime 12,
        LoseNode 35,
        RestartNode 15,
        LoseGpu 12,
        DegradeNode 35,
        DrainNode 35,
        RemoveNode 12,
        ResizePool 20,
        RemovePool 12,
        ProviderFails 12,
        ChangeQuota 30,
        Hold 25,
        Cancel 25,
        Move 50,
        Requeue 15,
        Signal 12,
        SetPriority 15,
        SetTimeout 15,
        Rerun 40,
        ControlSchedule 70,
        RevokeToken 12,
        /// A node has a nearly full disk, or a fault of a directory, of its engine or of one GPU, for a while.
        DegradePart 30 fork,
        PlanDrain 20 fork,
        DrainGpu 15 fork,
        /// Starts in the shared directory hang on a node, which notices that when one has hung for some seconds.
        HangDirectory 30 fork,
        SetArrayLimit 20 fork,
        SetAfter 20 fork,
    }
}

/// Features that belong to one use of a cluster. Many faults need four or five of them at once,
/// which independent draws would hardly ever give.
#[derive(Clone, Copy, Default)]
pub(super) struct Theme {
    pub(super) jobs: &'static [JobFeature],
    pub(super) settings: &'static [Setting],
    pub(super) incidents: &'static [Incident],
    /// Whether each node also gets the jobs of `Jobs::gpu_series`.
    pub(super) has_gpu_series: bool,
}

impl Theme {
    /// Half of the worlds have an empty theme.
    pub(super) fn draw(random: &Random) -> Theme {
        use JobFeature as F;

        let servers = Theme {
            jobs: &[F::EachNode, F::Parallel, F::Retries, F::Schedule],
            settings: &[],
            incidents: &[Incident::DegradeNode, Incident::DrainNode, Incident::Rerun],
            has_gpu_series: false,
        };
        let lab = Theme {
            jobs: &[F::Gpus, F::GpuShare, F::Timeout, F::Terminal],
            settings: &[],
            incidents: &[],
            has_gpu_series: true,
        };
        let pipelines = Theme {
            jobs: &[F::Child, F::Timeout, F::Array, F::Gang],
            settings: &[Setting::TimeQuota],
            incidents: &[Incident::ChangeQuota, Incident::Rerun],
            has_gpu_series: false,
        };
        let cloud = Theme {
            jobs: &[F::Constraint, F::Preemptible, F::Checkpoint, F::Array],
            settings: &[Setting::Pools],
            incidents: &[Incident::DegradeNode, Incident::Move],
            has_gpu_series: false,
        };
        if random.chance(500) {
            random.pick(&[servers, lab, pipelines, cloud])
        } else {
            Theme::default()
        }
    }
}
