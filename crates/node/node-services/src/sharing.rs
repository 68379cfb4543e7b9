//! Shares and quotas, and what the cluster was used for.

use model::job::limits::NAME_BYTES_MAX;
use model::{Cause, Hinted, Observer, Quota, Refused, RunId, SubjectKind, counted, gpus};
use node_cluster::commit::Committer;
use node_cluster::output_owners::OutputOwners;
use node_cluster::read::StateReader;
use proto::api::{GetUsageRequest, Quotas, Shares, UsageReport, Workload};
use proto::record::{SetQuota, SetShares, command::Kind};
use query::HistoryReader;
use query::sharing::GroupBy;
use system::blocking::in_place;

const DAY_MS: u64 = 86_400_000;
const WEIGHT_MAX: u32 = 1_000_000;

/// Reads and changes how the cluster is shared.
#[derive(Clone, Copy)]
pub struct Sharing<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) committer: &'a Committer,
    pub(crate) history: &'a HistoryReader,
    pub(crate) files: &'a files::Store,
    pub(crate) output_owners: &'a OutputOwners,
}

impl Sharing<'_> {
    /// The settings of fair share, and the owners in the order of their turns.
    pub async fn shares(&self) -> Result<Shares, Refused> {
        let view = self.state.view().await?;
        Ok(in_place(|| query::sharing::shares(&view.state, system::now_ms())))
    }

    /// Changes the settings and weights that are present.
    pub async fn set_shares(&self, set: SetShares, because: Cause) -> Result<Shares, Refused> {
        check(set != SetShares::default(), "nothing is to be changed: give a weight or a setting")?;
        let is_sane = set.half_life_ms.is_none_or(|ms| (1_000..=366 * DAY_MS).contains(&ms));
        check(is_sane, "half_life_ms: must be between one second and one year")?;
        let is_sane = set.min_run_time_ms.is_none_or(|ms| ms <= 366 * DAY_MS);
        check(is_sane, "min_run_time_ms: must be at most one year")?;
        for (owner, weight) in &set.weights {
            check(
                !owner.is_empty() && is_owner(owner),
                "weights: an owner has 1 to 200 bytes of text",
            )?;
            check((1..=WEIGHT_MAX).contains(weight), "weights: each must be 1 to 1,000,000")?;
            self.refuse_subject(owner)?;
        }
        let set = SetShares { because: Some(because.into()), from: self.committer.source(), ..set };
        self.committer.commit_done(Kind::SetShares(set)).await?;
        self.shares().await
    }

    /// The default quota, and the owners with one of their own or with unfinished runs.
    pub async fn quotas(&self) -> Result<Quotas, Refused> {
        let view = self.state.view().await?;
        Ok(in_place(|| query::sharing::quotas(&view.state)))
    }

    /// Changes the limits that `quota` has, for an owner or, with the empty name, for all. With `reset`
    /// the others are forgotten.
    pub async fn set_quota(
        &self,
        owner: String,
        mut quota: Quota,
        reset: bool,
        because: Cause,
    ) -> Result<Quotas, Refused> {
        check(
            reset || quota != Quota::default(),
            "nothing is to be changed: give a limit, or reset the quota",
        )?;
        check(is_owner(&owner), "owner: must be at most 200 bytes without control characters")?;
        if quota != Quota::default() {
            self.refuse_subject(&owner)?;
        }
        check(quota.priority.is_none_or(|highest| highest <= 100), "priority: must be 0 to 100")?;

        if let Some(whole) = quota.counted.remove(gpus::SHORT_NAME) {
            quota.counted.insert(gpus::NAME.to_owned(), whole.saturating_mul(gpus::WHOLE));
        }
        let are_names = quota.counted.keys().all(|name| counted::is_name(name));
        check(are_names, "counted: a name is not a valid resource name")?;

        let is_time =
            |ms| ms == Quota::NO_LIMIT || (1..=model::job::limits::DURATION_MS_MAX).contains(&ms);
        check(
            quota.max_time_ms.is_none_or(is_time),
            "max_time_ms: must be a timeout above 0, or unlimited",
        )?;

        let set = SetQuota {
            owner,
            quota: Some(quota.into()),
            reset,
            because: Some(because.into()),
            from: self.committer.source(),
        };
        self.committer.commit_done(Kind::SetQuota(Box::new(set))).await?;
        self.quotas().await
    }

    /// What attempts have reserved and used in a period, and what owners store now.
    pub async fn usage(
        &self,
        request: GetUsageRequest,
        observer: &Observer,
    ) -> Result<UsageReport, Refused> {
        let by = GroupBy::parse(&request.by);
        let by = by.ok_or_else(|| {
            Refused::invalid("by: must be `owner`, `namespace`, `job` or `account`")
        })?;
        let now_ms = system::now_ms();
        let until_ms = Some(request.until_ms).filter(|ms| *ms > 0).unwrap_or(now_ms);
        let since_ms = Some(request.since_ms)
            .filter(|ms| *ms > 0)
            .unwrap_or(until_ms.saturating_sub(30 * DAY_MS));
        check(since_ms < until_ms, "since: must be before the end of the period")?;
        let view = self.state.view().await?;
        self.history.require_complete()?;
        let mut report = self
            .history
            .read(|history| {
                query::sharing::usage(&view, history, since_ms..until_ms, by, observer, now_ms)
            })
            .await;

        if by == GroupBy::Owner {
            let output = self.output_owners.total().await.unwrap_or_default().bytes;
            let history = self.history.read(history::History::bytes_by_owner).await;
            report.storage =
                query::sharing::storage(&output, &self.files.bytes_by_owner(), &history);
        }
        Ok(report)
    }

    /// Refuses the subject of a rule in place of an owner, since the setting would apply to nobody.
    fn refuse_subject(&self, owner: &str) -> Result<(), Refused> {
        let view = self.state.applied_view();
        let mut known = view.state.owners().chain(view.state.sharing().owners());
        if SubjectKind::split(owner).is_none() || known.any(|name| name == owner) {
            return Ok(());
        }
        Err(Refused::Invalid(Hinted::new(
            format!("`{owner}` is a subject as in rules, but this is set for an owner"),
            "`windlass whoami` shows each person's owner name",
        )))
    }

    /// A page of the runs that were submitted since a time.
    pub async fn workload(&self, since_ms: u64, from: RunId) -> Result<Workload, Refused> {
        let view = self.state.view().await?;
        self.history.require_complete()?;
        Ok(self
            .history
            .read(|history| query::sharing::workload(&view, history, since_ms, from))
            .await)
    }
}

fn check(holds: bool, otherwise: &str) -> Result<(), Refused> {
    if holds { Ok(()) } else { Err(Refused::invalid(otherwise)) }
}

fn is_owner(name: &str) -> bool {
    name.len() <= NAME_BYTES_MAX && !name.contains(char::is_control)
}
