//! What a job has to do with others: the runs that it waits for, and mail about its end.

use std::collections::BTreeSet;

use client::Client;
use client::failure::Failure;
use model::job::alerts::{Alert, AlertKind, AlertTarget};
use model::job::limits::AFTER_MAX;
use model::{After, Awaited, Rule, RunId, RunSelector, Selector};
use proto::api::{GetAlertSettingsRequest, ListSlurmJobsRequest, SlurmJob};

use super::flags::JobFlags;
use crate::command::{Context, call, warn_always};
use crate::rows;

/// The runs of `--dependency`. With `singleton` they include the caller's unfinished ones of this name.
pub(super) async fn after(
    client: &mut Client,
    context: &Context,
    list: &str,
    name: &str,
) -> Result<Vec<After>, Failure> {
    let namesakes =
        ListSlurmJobsRequest { names: vec![name.to_owned()], ..rows::of_users(context, &[], true) };
    resolve(client, "--dependency", list, namesakes, u64::MAX).await
}

/// The same for a job that exists. With `singleton` it waits for the earlier ones of its owner.
pub(crate) async fn after_update(
    client: &mut Client,
    list: &str,
    job: &SlurmJob,
) -> Result<Vec<After>, Failure> {
    let namesakes = ListSlurmJobsRequest {
        names: vec![job.name.clone()],
        owners: vec![job.owner.clone()],
        ..ListSlurmJobsRequest::default()
    };
    resolve(client, "Dependency", list, namesakes, job.run).await
}

/// `singleton` stands for those `namesakes` whose number is below `own_run`.
async fn resolve(
    client: &mut Client,
    flag: &str,
    list: &str,
    namesakes: ListSlurmJobsRequest,
    own_run: u64,
) -> Result<Vec<After>, Failure> {
    let invalid = |why| Failure::new(format!("{flag}: {why}"));
    let wanted = dependencies(list).map_err(invalid)?;
    let ids: Vec<_> = wanted.iter().map(|(_, id)| *id).collect();
    let mut after: Vec<After> = Vec::new();
    for ((kind, _), found) in wanted.iter().zip(rows::find(client, &ids).await?) {
        for one in rules(kind, &found).map_err(invalid)? {
            add(&mut after, one).map_err(invalid)?;
        }
    }
    if list.split(',').any(|one| one == "singleton") {
        // The earlier ones of a long chain have ended before the later ones start.
        for job in rows::list(client, namesakes).await?.iter().rev() {
            if job.run < own_run && after.len() < AFTER_MAX {
                let run = RunId(job.run);
                let end =
                    After { run, rule: Rule::AllDone, or_start: false, awaited: Awaited::Run };
                add(&mut after, end).map_err(invalid)?;
            }
        }
    }
    Ok(after)
}

/// Of two rules for the same run or element, the one that asks for more counts.
fn add(all: &mut Vec<After>, new: After) -> Result<(), String> {
    let demand = |after: &After| (after.rule != Rule::AllDone, !after.or_start);
    match all.iter_mut().find(|known| known.run == new.run && known.awaited == new.awaited) {
        None => all.push(new),
        Some(known) if demand(known) < demand(&new) => *known = new,
        Some(known) if demand(known) == demand(&new) && known.rule != new.rule => {
            return Err(format!("job {} cannot both succeed and fail", new.run));
        }
        Some(_) => {}
    }
    Ok(())
}

/// Each id with its kind of dependency.
fn dependencies(list: &str) -> Result<Vec<(&str, &str)>, String> {
    if list.contains(['?', '+']) {
        return Err("`?` and `+` are not supported".to_owned());
    }
    let all = list.split(',').filter(|one| !one.is_empty() && *one != "singleton");
    let all = all.map(|one| one.split_once(':').unwrap_or(("afterany", one)));
    Ok(all.flat_map(|(kind, ids)| ids.split(':').map(move |id| (kind, id))).collect())
}

/// One dependency on a whole job, or one on each element that the id names.
fn rules(kind: &str, id: &Selector) -> Result<Vec<After>, String> {
    let rule = match kind {
        "afterok" | "aftercorr" => Rule::AllSuccess,
        "afterany" | "after" => Rule::AllDone,
        "afternotok" => Rule::AllFailed,
        _ => {
            return Err(format!(
                "`{kind}` is not supported; there are after, afterok, afterany, afternotok, aftercorr and singleton"
            ));
        }
    };
    let RunSelector::Id(run) = id.run else { return Err(format!("Invalid job id: {id}")) };
    let after = |awaited| After { run, rule, or_start: kind == "after", awaited };
    match (&id.indices, kind) {
        (None, "aftercorr") => Ok(vec![after(Awaited::SameIndex)]),
        (None, _) => Ok(vec![after(Awaited::Run)]),
        (Some(_), "after" | "aftercorr") => {
            Err(format!("`{kind}` needs a whole array; write `{kind}:{run}`"))
        }
        (Some(indices), _) if indices.len() > AFTER_MAX as u64 => {
            Err("a job can wait for at most 1,000 elements, or for a whole array".to_owned())
        }
        (Some(indices), _) => Ok(indices.iter().map(Awaited::Element).map(after).collect()),
    }
}

/// The alerts for `--mail-type`. Mail about a failure is sent or refused. The node refuses an address that can get none.
pub(super) async fn alerts(
    client: &mut Client,
    context: &Context,
    flags: &JobFlags,
    command: &str,
) -> Result<Vec<Alert>, Failure> {
    let (kinds, warnings) = mail_kinds(flags.mail_type.as_deref())?;
    for warning in &warnings {
        warn_always(command, warning);
    }
    if kinds.is_empty() {
        return Ok(Vec::new());
    }

    let get = async |client: &mut Client| {
        client.jobs().get_alert_settings(GetAlertSettingsRequest::default()).await
    };
    let Some(server) = call(client, "look for a mail server", get).await?.into_inner().mail_server
    else {
        return Err(Failure::new("--mail-type: the cluster has no mail server").hint(
            "pass `--mail-type=NONE` to go without mail; an operator sets a server with `windlass alert mail-server`",
        ));
    };

    let domain = server.domains.iter().find(|domain| *domain != "*");
    let address = |user: &str| match domain {
        Some(domain) if !user.contains('@') => format!("{user}@{domain}"),
        _ => user.to_owned(),
    };

    let mut alerts = Vec::new();
    for user in flags.mail_user.as_deref().unwrap_or(&context.user).split(',') {
        let target = AlertTarget::mail(&address(user));
        alerts.extend(kinds.iter().map(|kind| Alert::new(*kind, target.clone())));
    }
    Ok(alerts)
}

/// The alerts that `--mail-type` stands for, and a warning for each report of progress, which is never sent.
fn mail_kinds(list: Option<&str>) -> Result<(BTreeSet<AlertKind>, Vec<String>), Failure> {
    let mut kinds = BTreeSet::new();
    let mut warnings = Vec::new();
    for kind in list.into_iter().flat_map(|list| list.split(',')) {
        match kind.to_ascii_uppercase().as_str() {
            "NONE" => {}
            "END" | "ALL" => kinds.extend([AlertKind::Failed, AlertKind::Succeeded]),
            // A job whose dependency has failed raises the same alert as one that fails itself.
            "FAIL" | "TIME_LIMIT" | "INVALID_DEPEND" => kinds.extend([AlertKind::Failed]),
            "TIME_LIMIT_90" | "TIME_LIMIT_80" | "TIME_LIMIT_50" => {
                let message = format!("--mail-type: `{kind}` is not supported");
                return Err(Failure::new(message).hint(
                    "`TIME_LIMIT` sends mail at the limit, and `--signal` tells the job before it",
                ));
            }
            "BEGIN" | "REQUEUE" | "STAGE_OUT" | "ARRAY_TASKS" => {
                warnings.push(format!("--mail-type: no mail is sent for `{kind}`"));
            }
            _ => {
                let message =
                    format!("--mail-type: `{kind}` is not one of END, FAIL, ALL and NONE");
                return Err(Failure::new(message));
            }
        }
    }
    Ok((kinds, warnings))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_mail_about_progress_is_left_out() {
        let (kinds, warnings) = mail_kinds(Some("invalid_depend,BEGIN,REQUEUE")).unwrap();
        assert_eq!(kinds, BTreeSet::from([AlertKind::Failed]));
        assert_eq!(warnings.len(), 2);
        assert_eq!(mail_kinds(Some("ALL,NONE,TIME_LIMIT")).unwrap().1, Vec::<String>::new());
        assert!(mail_kinds(Some("SOON")).is_err());
        assert!(mail_kinds(Some("END,TIME_LIMIT_80")).is_err());
    }

    fn parsed(list: &str) -> Result<Vec<String>, String> {
        let mut all = Vec::new();
        for (kind, id) in dependencies(list)? {
            for after in rules(kind, &crate::forms::ids::parse(id)?)? {
                add(&mut all, after)?;
            }
        }
        let shown =
            |after: &After| format!("{} {} {}", after.describe(), after.rule, after.or_start);
        Ok(all.iter().map(shown).collect())
    }

    #[test]
    fn dependencies_become_rules_for_runs_and_elements() {
        assert_eq!(
            parsed("afterok:1:2,singleton,afternotok:3,afterany:4_[1-2],after:5,aftercorr:1")
                .unwrap(),
            [
                "run 1 all_success false",
                "run 2 all_success false",
                "run 3 all_failed false",
                "element 1 of run 4 all_done false",
                "element 2 of run 4 all_done false",
                "run 5 all_done true",
                "its element of run 1 all_success false",
            ]
        );
        assert_eq!(parsed("after:1,afterok:1,afterany:1,afterok:1"), parsed("afterok:1"));
        for list in [
            "afterok:1,afternotok:1",
            "before:1",
            "afterok:",
            "afterok:1?afterok:2",
            "after:4_1",
            "afterok:4_[0-1000]",
            "after:1+5",
        ] {
            assert!(parsed(list).is_err(), "{list}");
        }
    }
}
