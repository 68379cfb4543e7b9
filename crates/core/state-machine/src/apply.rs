//! Applies one batch: first the checks that cover the whole batch, then each command in order.

use model::job::alerts::Trouble;
use model::{ScheduleId, level};
use proto::record::{AuditEntry, Batch, CreateToken, command::Kind};

use crate::answer::{Answer, Refusal};
use crate::avoidance;
use crate::command::{self, alert, drain_node, pool, reject_unplaceable, sharing};
use crate::context::Context;
use crate::drain::Ask;
use crate::event::{Event, JobChange};
use crate::fire;
use crate::graph;
use crate::migration;
use crate::scheduling;
use crate::state::State;

/// The result of applying a batch.
#[derive(Clone, Debug, Default)]
pub struct Applied {
    /// One answer per command, in order; empty if the whole batch was refused.
    pub answers: Vec<Answer>,
    /// What happened, in order.
    pub events: Vec<Event>,
    /// Why the whole batch was refused, if it was.
    pub refused: Option<BatchRefusal>,
}

/// Why a whole batch was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchRefusal {
    /// The leader that built it is not the one that wrote its journal entry.
    Leader,
    /// It was built in another incarnation of the cluster.
    Incarnation,
}

impl State {
    /// Applies the batch at `index`, written by the leader `(term, node)`. This cannot fail: a
    /// command that does not hold is refused in its answer.
    pub fn apply(&mut self, index: u64, leader: (u64, u64), batch: &Batch) -> Applied {
        debug_assert!(index > self.applied, "every batch is applied once, in order");
        self.applied = index;

        let header = batch.header.unwrap_or_default();
        let refuse = |refused| Applied { refused: Some(refused), ..Applied::default() };
        if (header.leader_term, header.leader_node) != leader {
            return refuse(BatchRefusal::Leader);
        }
        let incarnation = self.cluster.map(|cluster| u32::from(cluster.incarnation));
        if incarnation.is_some_and(|current| current != header.incarnation) {
            return refuse(BatchRefusal::Incarnation);
        }

        let former_level = self.level;
        migration::raise_level(self, header.level);
        self.advance_time(&header);
        let mut context =
            Context { index, level: header.level, now_ms: self.time_ms, ..Context::default() };
        migration::finish(self, &mut context, former_level);
        self.staged.remove_expired(context.now_ms);
        fire::due(self, &mut context);
        graph::settle(self, &mut context);

        // A run that has just ended must not make way for a tick before `Recover` has had its
        // effect: the tick may have run, and the next run id may have been used.
        let first = batch.commands.first().and_then(|command| command.kind.as_ref());
        if !matches!(first, Some(Kind::Recover(_))) {
            scheduling::settle_all(self, &mut context);
        }

        let answers = batch
            .commands
            .iter()
            .map(|command| self.apply_command(&mut context, command.kind.as_ref()))
            .collect();
        avoidance::review(self, &mut context);
        self.runs.encode_held();
        Applied { answers, events: context.events, refused: None }
    }

    /// Records that the entry at `index` was one of the journal's own, which carries no batch.
    pub fn skip_entry(&mut self, index: u64) {
        debug_assert!(index > self.applied, "every entry is skipped once, in order");
        self.applied = index;
    }

    /// The schedules that this command would pause, as users write them. It changes nothing.
    pub fn paused_by(&self, command: &Kind) -> Vec<String> {
        let mut context = Context {
            index: self.applied + 1,
            level: self.level,
            now_ms: self.time_ms,
            ..Context::default()
        };
        self.clone().apply_command(&mut context, Some(command));
        let paused = |event: Event| {
            let Event::Job(event) = event else { return None };
            let JobChange::Paused { schedule: name } = event.change else { return None };
            Some(self.jobs.get(&event.job)?.schedule_label(&ScheduleId { job: event.job, name }))
        };
        context.events.into_iter().filter_map(paused).collect()
    }

    fn apply_command(&mut self, context: &mut Context, kind: Option<&Kind>) -> Answer {
        // A version that supports only the level of the batch does not know later commands.
        let kind = kind.filter(|kind| context.level >= level_of(kind));
        let answer = self.dispatch(context, kind);
        scheduling::settle_all(self, context);
        answer.unwrap_or_else(Answer::Refused)
    }

    fn dispatch(&mut self, context: &mut Context, kind: Option<&Kind>) -> Result<Answer, Refusal> {
        match kind {
            Some(Kind::CreateCluster(new)) => command::create_cluster::apply(self, context, new),
            _ if self.cluster.is_none() => Err(Refusal::NotFounded),
            Some(Kind::RegisterNode(node)) => command::register_node::apply(self, context, node),
            Some(Kind::LoseNode(lose)) => command::lose_node::apply(self, context, lose),
            Some(Kind::SetNodeCondition(set)) => command::node_condition::apply(self, context, set),
            Some(Kind::ExtendLeases(extend)) => command::extension::extend(self, context, extend),
            Some(Kind::NoteAbsence(note)) => command::extension::note_absence(self, context, note),
            Some(Kind::SetOutlastMax(set)) => command::extension::set_max(self, context, set),
            Some(Kind::ConfirmOff(off)) => command::extension::confirm_off(self, context, off),
            Some(Kind::Recover(recover)) => command::recover::begin(self, context, recover),
            Some(Kind::EndRecovery(end)) => command::recover::end(self, context, end),
            Some(Kind::DrainNode(drain)) => drain_node::drain(self, context, drain, Ask::All),
            Some(Kind::PlanDrain(plan)) => command::plan_drain::apply(self, context, plan),
            Some(Kind::DrainGpu(drain)) => command::drain_gpu::apply(self, context, drain),
            Some(Kind::ResumeNode(resume)) => drain_node::resume(self, context, resume),
            Some(Kind::RemoveNode(remove)) => command::remove_node::apply(self, context, remove),
            Some(Kind::SubmitJob(submit)) => command::submit_job::apply(self, context, submit),
            Some(Kind::Place(place)) => command::place::apply(self, context, place),
            Some(Kind::RejectUnplaceable(of)) => reject_unplaceable::apply(self, context, of),
            Some(Kind::Report(report)) => command::report::apply(self, context, report),
            Some(Kind::PinImage(pin)) => command::pin_image::apply(self, pin),
            Some(Kind::Cancel(cancel)) => command::cancel::apply(self, context, cancel),
            Some(Kind::MoveElements(moved)) => command::move_elements::apply(self, context, moved),
            Some(Kind::SignalElements(to)) => command::signal::signal(self, context, to),
            Some(Kind::RequeueElements(of)) => command::signal::requeue(self, context, of),
            Some(Kind::HoldRun(hold)) => command::hold::hold(self, context, hold),
            Some(Kind::ReleaseRun(release)) => command::hold::release(self, context, release),
            Some(Kind::SetTimeout(set)) => command::set_timeout::apply(self, context, set),
            Some(Kind::SetPriority(set)) => command::set_priority::apply(self, context, set),
            Some(Kind::UpdateRun(update)) => command::update_run::apply(self, context, update),
            Some(Kind::KeepRun(keep)) => command::keep_run::apply(self, context, keep),
            Some(Kind::PlaceGang(gang)) => command::place::gang(self, context, gang),
            Some(Kind::Reserve(reserve)) => sharing::reserve(self, context, reserve),
            Some(Kind::Preempt(preempt)) => command::preempt::apply(self, context, preempt),
            Some(Kind::SetShares(set)) => sharing::set_shares(self, context, set),
            Some(Kind::SetQuota(set)) => sharing::set_quota(self, context, set),
            Some(Kind::AdvanceTime(advance)) => Ok(mark(context, advance.mark)),
            Some(Kind::ShiftTime(shift)) => Ok(command::shift_time::apply(self, context, shift)),
            Some(Kind::RewindSchedules(to)) => Ok(scheduling::rewind(self, context, to.to_ms)),
            Some(Kind::ReopenTicks(reopen)) => Ok(scheduling::reopen(self, reopen)),
            Some(Kind::CreateToken(create)) => command::token::create(self, context, create),
            Some(Kind::ChangeAccess(change)) => command::access::apply(self, context, change),
            Some(Kind::RotateToken(rotate)) => command::token::rotate(self, context, rotate),
            Some(Kind::RevokeToken(revoke)) => command::token::revoke(self, context, revoke),
            Some(Kind::CreateJoinToken(new)) => command::member::create_token(self, context, new),
            Some(Kind::AdmitNode(admit)) => command::member::admit(self, context, admit),
            Some(Kind::SetMember(set)) => command::member::set(self, context, set),
            Some(Kind::SetMemberKey(set)) => command::member::set_key(self, context, set),
            Some(Kind::AuditEntry(entry)) => command::audit_entry::apply(context, entry),
            Some(Kind::ApplyJobs(apply)) => command::job::apply(self, context, apply),
            Some(Kind::RemoveJob(remove)) => command::job::remove(self, context, remove),
            Some(Kind::RecordTicks(ticks)) => Ok(command::schedule::record(self, context, ticks)),
            Some(Kind::PauseSchedule(pause)) => command::schedule::pause(self, context, pause),
            Some(Kind::RunSchedule(run)) => command::schedule::run(self, context, run),
            Some(Kind::BackfillSchedule(fill)) => command::schedule::backfill(self, context, fill),
            Some(Kind::MarkTicks(mark)) => command::ticks::mark(self, context, mark),
            Some(Kind::RecallTicks(recall)) => command::ticks::recall(self, context, recall),
            Some(Kind::ChangeTriggers(change)) => crate::triggers::apply(self, context, change),
            Some(Kind::EndWebhook(end)) => Ok(command::webhook::end(self, context, end)),
            Some(Kind::FailWebhook(fail)) => Ok(command::webhook::fail(self, context, fail)),
            Some(Kind::SetReceiver(set)) => alert::set_receiver(self, context, set),
            Some(Kind::SetMailServer(set)) => Ok(alert::set_mail_server(self, context, set)),
            Some(Kind::NoteTrouble(note)) => alert::note_trouble(self, context, note),
            Some(Kind::TestAlert(test)) => alert::test(self, context, test),
            Some(Kind::SetSecret(set)) => command::secret::set(self, context, set),
            Some(Kind::RemoveSecret(remove)) => command::secret::remove(self, context, remove),
            Some(Kind::SetLock(set)) => command::lock::set(self, context, set),
            Some(Kind::AddProcessor(add)) => command::add_processor::apply(self, context, add),
            Some(Kind::Approve(approve)) => command::approve::apply(self, context, approve),
            Some(Kind::StageTasks(stage)) => {
                self.staged.add(stage, context.now_ms).map(|()| Answer::Done)
            }
            Some(Kind::SetPool(set)) => pool::set(self, context, set),
            Some(Kind::RemovePool(remove)) => pool::remove(self, context, remove),
            Some(Kind::StartMachines(start)) => pool::start_machines(self, context, start),
            Some(Kind::ConfirmMachine(confirm)) => pool::confirm_machine(self, confirm),
            Some(Kind::EndMachine(end)) => pool::end_machine(self, context, end),
            Some(Kind::RemoveMachine(remove)) => pool::remove_machine(self, context, remove),
            Some(Kind::ReportPool(report)) => pool::report(self, report),
            None => Err(Refusal::Invalid(proto::InvalidField("command"))),
        }
    }
}

/// Tells the node to keep the state after this batch, if there is a mark.
fn mark(context: &mut Context, mark: u64) -> Answer {
    if mark == 0 {
        return Answer::Woken;
    }
    context.events.push(Event::Marked(mark));
    Answer::Done
}

/// The lowest level of a batch in which a command is applied. There is no wildcard, so that a new command does not
/// compile without a level.
#[deny(clippy::wildcard_enum_match_arm)]
pub fn level_of(kind: &Kind) -> u32 {
    match kind {
        Kind::SubmitJob(submit) => submit.level,
        Kind::ApplyJobs(apply) if !apply.restated_ticks.is_empty() => level::PERIODS,
        Kind::ApplyJobs(apply) => apply.level.max(level::REGISTERED_JOBS),
        Kind::PlanDrain(_) | Kind::DrainGpu(_) => level::MAINTENANCE,
        Kind::KeepRun(_) => level::KEPT_RUNS,
        Kind::AuditEntry(entry) if purges_by_number(entry) => level::KEPT_RUNS,
        Kind::PlaceGang(gang) if gang.borrows => level::LOANS_TO_GANGS,
        Kind::PlaceGang(_) | Kind::Reserve(_) | Kind::Preempt(_) => level::SHARING,
        Kind::SetShares(set) if set.guesses.is_some() => level::GUESSES,
        Kind::SetQuota(set) => model::Quota::from(set.quota.clone().unwrap_or_default()).level(),
        Kind::SetShares(_) => level::SHARING,
        Kind::ShiftTime(_) | Kind::RewindSchedules(_) | Kind::ReopenTicks(_) => level::CLOCKS,
        Kind::NoteTrouble(note) if note.trouble.parse() == Ok(Trouble::ClockWrong) => level::CLOCKS,
        Kind::ExtendLeases(_) | Kind::NoteAbsence(_) => level::EXTENSIONS,
        Kind::SetOutlastMax(_) | Kind::ConfirmOff(_) => level::EXTENSIONS,
        Kind::MarkTicks(mark) if mark.is_ahead => level::PERIODS,
        Kind::MarkTicks(_) | Kind::RecallTicks(_) => level::TICK_STATES,
        Kind::SetMemberKey(set) => command::member::level_of_key(set),
        Kind::Recover(recover) if recover.is_rehearsal => level::REHEARSALS,
        Kind::SetNodeCondition(_) => level::NODE_CONDITIONS,
        Kind::ChangeTriggers(_) => level::TRIGGERS,
        Kind::SetTimeout(_) => level::SET_TIMEOUT,
        Kind::UpdateRun(_) => level::UPDATED_RUNS,
        Kind::PinImage(_) => level::PINNED_IMAGES,
        Kind::RotateToken(_) => level::NARROWING,
        Kind::ChangeAccess(change) => command::access::level_of(change),
        Kind::CreateToken(create) if is_narrowed(create) => level::NARROWING,
        Kind::BackfillSchedule(fill) if !fill.params.is_empty() => level::REPAIRS,
        Kind::NoteTrouble(note) if note.trouble == Trouble::RunsStranded.name() => {
            level::JOB_HEALTH
        }
        Kind::NoteTrouble(_) => level::MORE_ALERTS,
        Kind::SetReceiver(set) if set.for_jobs => level::JOB_HEALTH,
        Kind::SetReceiver(set) if set.for_cluster => level::MORE_ALERTS,
        Kind::SetMailServer(set) if set.server.as_ref().is_some_and(|it| it.oauth.is_some()) => {
            level::MAIL_OAUTH
        }
        Kind::FailWebhook(_) => level::ALERTS,
        Kind::SetReceiver(_) | Kind::SetMailServer(_) | Kind::TestAlert(_) => level::ALERTS,
        Kind::MoveElements(_) => level::CHECKPOINTS,
        Kind::SignalElements(_) | Kind::RequeueElements(_) => level::SIGNALS,
        Kind::SetSecret(set) if set.secret.as_ref().is_some_and(|secret| secret.is_masked) => {
            level::MASKS
        }
        Kind::SetPool(_)
        | Kind::RemovePool(_)
        | Kind::StartMachines(_)
        | Kind::ConfirmMachine(_)
        | Kind::EndMachine(_)
        | Kind::RemoveMachine(_)
        | Kind::ReportPool(_) => level::POOLS,
        Kind::AddProcessor(add) => {
            add.processor.as_ref().map_or(level::PROCESSORS, |processor| processor.remote().level)
        }
        Kind::Approve(_) | Kind::StageTasks(_) => level::GRAPHS,
        Kind::RemoveJob(_)
        | Kind::RecordTicks(_)
        | Kind::PauseSchedule(_)
        | Kind::RunSchedule(_)
        | Kind::BackfillSchedule(_)
        | Kind::EndWebhook(_)
        | Kind::SetSecret(_)
        | Kind::RemoveSecret(_)
        | Kind::SetLock(_) => level::REGISTERED_JOBS,
        // They came with `level::HOLD`, but released versions have applied them in any batch.
        Kind::HoldRun(_) | Kind::ReleaseRun(_) | Kind::SetPriority(_) => level::ANY,
        Kind::CreateCluster(_)
        | Kind::RegisterNode(_)
        | Kind::LoseNode(_)
        | Kind::Recover(_)
        | Kind::EndRecovery(_)
        | Kind::DrainNode(_)
        | Kind::ResumeNode(_)
        | Kind::RemoveNode(_)
        | Kind::Place(_)
        | Kind::RejectUnplaceable(_)
        | Kind::Report(_)
        | Kind::Cancel(_)
        | Kind::AdvanceTime(_)
        | Kind::CreateToken(_)
        | Kind::RevokeToken(_)
        | Kind::CreateJoinToken(_)
        | Kind::AdmitNode(_)
        | Kind::SetMember(_)
        | Kind::AuditEntry(_) => level::ANY,
    }
}

/// An older version would ignore the numbers, and so delete all runs.
fn purges_by_number(entry: &AuditEntry) -> bool {
    entry.purge.as_ref().is_some_and(|filter| !filter.runs.is_empty())
}

fn is_narrowed(create: &CreateToken) -> bool {
    create.token.as_ref().is_some_and(|token| token.narrowing.is_some())
}
