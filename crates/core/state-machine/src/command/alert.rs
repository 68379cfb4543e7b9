//! `SetReceiver`, `SetMailServer`, `NoteTrouble` and `TestAlert`.

use std::sync::Arc;

use model::RunId;
use model::definition::AlertTarget;
use model::job::alerts::Trouble;
use proto::record::{NoteTrouble, SetMailServer, SetReceiver, TestAlert, Webhook};

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::jobs::Alerts;
use crate::scheduling::enqueue;
use crate::state::State;

pub(crate) fn set_receiver(
    state: &mut State,
    context: &mut Context,
    set: &SetReceiver,
) -> Result<Answer, Refusal> {
    let is_default = set.for_jobs && set.receiver.is_some();
    let defaults = &state.alerts.for_jobs;
    if is_default
        && defaults.len() >= Alerts::DEFAULT_RECEIVERS_MAX
        && !defaults.contains(&set.name)
    {
        return Err(Refusal::Full { what: "default receivers" });
    }

    let receivers = &mut state.alerts.receivers;
    let action = match set.receiver.clone().map(AlertTarget::try_from).transpose()? {
        Some(_)
            if receivers.len() >= Alerts::RECEIVERS_MAX && !receivers.contains_key(&set.name) =>
        {
            return Err(Refusal::Full { what: "named receivers" });
        }
        Some(target) => {
            receivers.insert(set.name.clone(), target);
            Action::SetReceiver
        }
        None => {
            receivers.remove(&set.name);
            Action::RemoveReceiver
        }
    };

    let alerts = &mut state.alerts;
    alerts.for_cluster.remove(&set.name);
    if set.for_cluster && set.receiver.is_some() {
        alerts.for_cluster.insert(set.name.clone());
    }
    if alerts.for_cluster.is_empty() {
        alerts.troubles.clear();
        alerts.stranded = None;
    }
    alerts.for_jobs.remove(&set.name);
    if is_default {
        alerts.for_jobs.insert(set.name.clone());
    }

    let because = set.because.clone().unwrap_or_default();
    context.record_change(Change::new(action, set.name.clone(), &because, set.from.as_ref()));
    Ok(Answer::Done)
}

/// Records that a trouble has begun or ended. Only a change raises an alert, so a new leader repeats none.
/// A newly stranded run is a change too.
pub(crate) fn note_trouble(
    state: &mut State,
    context: &mut Context,
    note: &NoteTrouble,
) -> Result<Answer, Refusal> {
    let trouble: Trouble = note.trouble.parse().map_err(|()| proto::InvalidField("trouble"))?;
    let alerts = &mut state.alerts;
    let key = (trouble, note.subject.clone());
    let has_changed = if note.is_over {
        alerts.troubles.remove(&key).is_some()
    } else {
        let is_due = |run: &u64| alerts.is_stranded_run_due(RunId(*run), context.now_ms);
        let has_new_run = trouble == Trouble::RunsStranded && note.runs.iter().any(is_due);
        !alerts.for_cluster.is_empty() && (alerts.troubles.insert(key).is_none() || has_new_run)
    };
    if has_changed && trouble == Trouble::RunsStranded {
        alerts.stranded =
            (!note.is_over).then(|| (context.now_ms, note.runs.iter().copied().collect()));
    }
    if !has_changed || note.summary.is_empty() {
        return Ok(Answer::Done);
    }

    for name in alerts.for_cluster.clone() {
        let target = AlertTarget::Receiver(name);
        let webhook = Webhook {
            kind: if note.is_over { trouble.end() } else { trouble.name() }.to_owned(),
            subject: note.subject.clone(),
            raised_ms: context.now_ms,
            summary: note.summary.clone(),
            url: target.receiver(),
            receiver: Some((&target).into()),
            ..Webhook::default()
        };
        if let Err(error) = enqueue(state, &webhook) {
            state.alerts.note_end(&webhook, &error, context.now_ms);
        }
    }
    Ok(Answer::Done)
}

pub(crate) fn set_mail_server(
    state: &mut State,
    context: &mut Context,
    set: &SetMailServer,
) -> Answer {
    let before = std::mem::replace(&mut state.alerts.mail_server, set.server.clone().map(Arc::new));
    let (action, server) = match &set.server {
        Some(server) => (Action::SetMailServer, Some(server)),
        None => (Action::RemoveMailServer, before.as_deref()),
    };
    let on = server.map(|server| server.host.clone()).unwrap_or_default();
    let because = set.because.clone().unwrap_or_default();
    context.record_change(Change::new(action, on, &because, set.from.as_ref()));
    Answer::Done
}

pub(crate) fn test(
    state: &mut State,
    context: &mut Context,
    test: &TestAlert,
) -> Result<Answer, Refusal> {
    let target = AlertTarget::try_from(proto::required(test.receiver.clone(), "receiver")?)?;
    let because = test.because.clone().unwrap_or_default();
    let webhook = Webhook {
        kind: "test".to_owned(),
        raised_ms: context.now_ms,
        summary: format!("{} is testing this receiver", because.actor),
        url: target.receiver(),
        allow_loopback: test.is_operator,
        receiver: Some((&target).into()),
        owner: test.owner.clone(),
        test: test.test,
        ..Webhook::default()
    };
    enqueue(state, &webhook).map_err(|_| Refusal::Full { what: "alerts that wait" })?;
    let on = target.to_string();
    context.record_change(Change::new(Action::TestAlert, on, &because, test.from.as_ref()));
    Ok(Answer::Done)
}
