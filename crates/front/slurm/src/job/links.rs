//! What a job has to do with others: the runs that it waits for, and mail about its end.

use client::Client;
use client::failure::Failure;
use model::job::alerts::{Alert, AlertKind, AlertTarget};
use model::job::limits::AFTER_MAX;
use model::{After, Rule, RunId, RunSelector};
use proto::api::{GetAlertSettingsRequest, ListSlurmJobsRequest};

use super::flags::JobFlags;
use crate::command::{Context, call};
use crate::forms::ids;
use crate::rows;

/// Kinds of mail that are accepted, and never sent.
const OTHER_MAIL: [&str; 9] = [
    "NONE",
    "BEGIN",
    "REQUEUE",
    "INVALID_DEPEND",
    "STAGE_OUT",
    "TIME_LIMIT_90",
    "TIME_LIMIT_80",
    "TIME_LIMIT_50",
    "ARRAY_TASKS",
];

/// The runs of `--dependency`. With `singleton` they include the caller's unfinished ones of this name.
pub(super) async fn after(
    client: &mut Client,
    context: &Context,
    list: &str,
    name: &str,
) -> Result<Vec<After>, Failure> {
    let mut after =
        dependencies(list).map_err(|why| Failure::new(format!("--dependency: {why}")))?;
    if list.split(',').any(|one| one == "singleton") {
        let request = ListSlurmJobsRequest {
            names: vec![name.to_owned()],
            ..rows::of_users(context, &[], true)
        };
        // The earlier ones of a long chain have ended before the later ones start.
        for job in rows::list(client, request).await?.iter().rev() {
            if after.len() < AFTER_MAX && after.iter().all(|known| known.run.0 != job.run) {
                after.push(After { run: RunId(job.run), rule: Rule::AllDone });
            }
        }
    }
    Ok(after)
}

fn dependencies(list: &str) -> Result<Vec<After>, String> {
    let mut after = Vec::<After>::new();
    for one in list.split(',').filter(|one| !one.is_empty() && *one != "singleton") {
        let (kind, ids) = one.split_once(':').unwrap_or(("afterany", one));
        let rule = match kind {
            "afterok" => Rule::AllSuccess,
            "afterany" => Rule::AllDone,
            "afternotok" => Rule::AllFailed,
            _ => {
                return Err(format!(
                    "`{kind}` is not supported; there are afterok, afterany, afternotok and singleton"
                ));
            }
        };
        if ids.contains(['?', '+']) {
            return Err("`?` and `+` are not supported".to_owned());
        }
        for id in ids.split(':') {
            let selector = ids::parse(id)?;
            let RunSelector::Id(run) = selector.run else { continue };
            // For `afterany` that only means a longer wait.
            if selector.indices.is_some() && rule != Rule::AllDone {
                return Err(format!("a job can only wait for a whole array; write `{kind}:{run}`"));
            }
            after.extend(Some(After { run, rule }).filter(|new| !after.contains(new)));
        }
    }
    Ok(after)
}

/// The alerts for `--mail-type`; none if the cluster has no server for mail.
pub(super) async fn alerts(
    client: &mut Client,
    context: &Context,
    flags: &JobFlags,
) -> Result<Vec<Alert>, Failure> {
    let mut kinds = std::collections::BTreeSet::new();
    for kind in flags.mail_type.iter().flat_map(|list| list.split(',')) {
        match kind.to_ascii_uppercase().as_str() {
            "END" | "ALL" => kinds.extend(AlertKind::OF_RUNS),
            "FAIL" | "TIME_LIMIT" => kinds.extend([AlertKind::Failed]),
            other if OTHER_MAIL.contains(&other) => {}
            _ => {
                return Err(Failure::new(format!(
                    "--mail-type: `{kind}` is none of END, FAIL, ALL and NONE"
                )));
            }
        }
    }
    if kinds.is_empty() {
        return Ok(Vec::new());
    }
    let get = async |client: &mut Client| {
        client.jobs().get_alert_settings(GetAlertSettingsRequest::default()).await
    };
    let Some(server) = call(client, "look for a mail server", get).await?.into_inner().mail_server
    else {
        return Ok(Vec::new());
    };
    let domain = server.domains.iter().find(|domain| *domain != "*");
    let address = |user: &str| match domain {
        Some(domain) if !user.contains('@') => format!("{user}@{domain}"),
        _ => user.to_owned(),
    };
    let targets = flags
        .mail_user
        .as_deref()
        .unwrap_or(&context.user)
        .split(',')
        .map(|user| AlertTarget::mail(&address(user)));
    Ok(targets
        .flat_map(|target| kinds.iter().map(move |kind| Alert::new(*kind, target.clone())))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dependencies_become_rules_for_whole_runs() {
        let found = dependencies("afterok:1:2:1,singleton,afternotok:3,afterany:4_1,5").unwrap();
        let found: Vec<_> =
            found.iter().map(|after| format!("{} {}", after.run, after.rule)).collect();
        assert_eq!(
            found,
            ["1 all_success", "2 all_success", "3 all_failed", "4 all_done", "5 all_done"]
        );
        for list in ["after:1", "afterok:", "afterok:1?afterok:2", "afterok:4_1", "aftercorr:1"] {
            assert!(dependencies(list).is_err(), "{list}");
        }
    }
}
