//! Every command of the journal: whether these worlds commit it, and if not, why not.
//!
//! A new command does not compile until it is in this list.

use proto::record::command::Kind;

macro_rules! commands {
    (drawn: $($drawn:ident)*; $($reason:literal: $($exempt:ident)*;)*) => {
        /// The commands that the worlds commit. A test checks that each is accepted in some world.
        pub const DRAWN_COMMANDS: &[&str] = &[$(stringify!($drawn)),*];

        /// The name of a command that a world commits.
        pub(crate) fn name(command: &Kind) -> &'static str {
            match command {
                $(Kind::$drawn(_) => stringify!($drawn),)*
                $($(Kind::$exempt(_))|* => panic!("{command:?} is listed as exempt: {}", $reason),)*
            }
        }
    };
}

commands! {
    drawn:
        CreateCluster AdvanceTime ShiftTime
        AdmitNode RegisterNode AddProcessor SetNodeCondition LoseNode DrainNode ResumeNode RemoveNode
        PlanDrain DrainGpu
        SubmitJob StageTasks Approve Cancel HoldRun ReleaseRun SetPriority SetTimeout UpdateRun
        MoveElements RequeueElements SignalElements
        Place PlaceGang Reserve Preempt RejectUnplaceable Report
        SetLock SetShares SetQuota
        SetPool RemovePool ReportPool StartMachines ConfirmMachine EndMachine RemoveMachine
        ApplyJobs RemoveJob RecordTicks PauseSchedule RunSchedule BackfillSchedule ChangeTriggers
        CreateToken RevokeToken;

    "`safety` draws it, with the failures that lead to it":
        Recover EndRecovery RewindSchedules ExtendLeases NoteAbsence SetOutlastMax ConfirmOff;
    "it only repairs ledgers from before level 13, and every world begins at the highest level":
        ReopenTicks;
    "the worlds of `days` draw it, with jobs that wait for each other":
        MarkTicks RecallTicks;
    "it decides who may connect, and changes no run and no node that takes work":
        CreateJoinToken SetMember SetMemberKey RotateToken;
    "its only effect on work is to pause the schedules of an author, as `RevokeToken` does":
        ChangeAccess;
    "a secret is read when its task starts, after all decisions":
        SetSecret RemoveSecret;
    "it only decides what history deletes; the properties of the state machine draw it":
        KeepRun;
    "no decision reads the image of a run; the properties of the state machine draw it":
        PinImage;
    "it only changes what people are told":
        AuditEntry SetReceiver SetMailServer TestAlert NoteTrouble EndWebhook FailWebhook;
}
