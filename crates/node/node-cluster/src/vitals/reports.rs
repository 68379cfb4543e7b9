//! Keeps the latest reports at a control node, and collects those of all control nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use model::NodeId;
use peer::Dialer;
use prost::Message;
use proto::peer::{Vitals, VitalsRequest, request, response};
use tokio::time::Instant;

use crate::identity::NodeIdentity;
use crate::leader::ask_node;

/// Well below the difference from which a clock counts as wrong, since a delay adds to that.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
const REPORT_BYTES_MAX: usize = 8 << 10;
const AGE_MS_MAX: u64 = 3_600_000;

/// The latest report of this node and of each of its workers, with the time of its arrival.
#[derive(Default)]
pub struct Reports(Mutex<BTreeMap<NodeId, (Instant, Vitals)>>);

/// The reports at all control nodes that have answered.
#[derive(Debug, Default)]
pub struct Survey {
    /// The latest report of each node.
    pub vitals: BTreeMap<NodeId, Vitals>,
    /// The control nodes that have not answered.
    pub silent: BTreeSet<NodeId>,
    /// This node's clock at the end of the survey, Unix milliseconds.
    pub unix_ms: u64,
}

impl Reports {
    /// Keeps a report under the id in its sender's certificate.
    pub(crate) fn keep(&self, node: NodeId, mut vitals: Vitals) {
        if vitals.encoded_len() > REPORT_BYTES_MAX {
            return;
        }
        vitals.node_id = node.to_bytes();

        let mut reports = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // The machines of pools come and go.
        if reports.insert(node, (Instant::now(), vitals)).is_none() {
            reports.retain(|_, (arrival, vitals)| is_current(*arrival, vitals));
        }
    }

    /// The reports that are not out of date, with the times that their clocks show by now.
    pub(crate) fn current(&self) -> Vec<Vitals> {
        let reports = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut current = Vec::new();
        for (arrival, vitals) in reports.values() {
            if is_current(*arrival, vitals) {
                let age_ms = arrival.elapsed().as_millis() as u64;
                let unix_ms = vitals.unix_ms.saturating_add(age_ms);
                current.push(Vitals { age_ms, unix_ms, ..vitals.clone() });
            }
        }
        current
    }

    /// Asks the other control nodes for their reports, and adds those of this one.
    pub async fn survey(&self, this_node: &NodeIdentity) -> Survey {
        let mut calls = Vec::new();
        for (node, _) in this_node.contacts.all() {
            calls.push(ask(&this_node.dialer, node));
        }
        let answers = join_all(calls).await;

        let mut survey = Survey { unix_ms: system::now_ms(), ..Survey::default() };
        survey.add(self.current());
        for answer in answers {
            match answer {
                Ok(reports) => survey.add(reports),
                Err(node) => _ = survey.silent.insert(node),
            }
        }
        survey
    }
}

impl Survey {
    /// A worker that has moved its session has reports at two control nodes.
    fn add(&mut self, reports: Vec<Vitals>) {
        for vitals in reports {
            let Some(node) = NodeId::from_bytes(&vitals.node_id) else { continue };
            if self.vitals.get(&node).is_none_or(|known| vitals.age_ms < known.age_ms) {
                self.vitals.insert(node, vitals);
            }
        }
    }
}

fn is_current(arrival: Instant, vitals: &Vitals) -> bool {
    arrival.elapsed() < Duration::from_millis(vitals.age_ms_max.min(AGE_MS_MAX))
}

/// Returns the node as the error if it does not answer.
async fn ask(dialer: &Dialer, node: NodeId) -> Result<Vec<Vitals>, NodeId> {
    let asked = ask_node(dialer, node, request::Kind::ListVitals(VitalsRequest {}));
    match tokio::time::timeout(ANSWER_TIMEOUT, asked).await {
        Ok(Ok(response::Kind::Vitals(list))) => Ok(list.reports),
        _ => Err(node),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_report_belongs_to_its_sender_and_its_clock_runs_until_it_expires() {
        let sender = NodeId::from_bytes(&[1; 16]).unwrap();
        let reports = Reports::default();
        let vitals =
            Vitals { node_id: vec![2; 16], unix_ms: 500, age_ms_max: 30_000, ..Vitals::default() };
        reports.keep(sender, vitals);

        tokio::time::advance(Duration::from_secs(20)).await;
        let mut survey = Survey::default();
        survey.add(reports.current());
        assert_eq!(survey.vitals[&sender].unix_ms, 20_500);

        tokio::time::advance(Duration::from_secs(10)).await;
        assert!(reports.current().is_empty());
    }
}
