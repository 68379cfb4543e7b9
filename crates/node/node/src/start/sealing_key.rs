//! Keeps a control node from encrypting secrets with a new key that another one cannot read yet.
//!
//! The leader decrypts what any control node has encrypted. Its key file may not have the new key yet.

use std::sync::{Arc, Weak};
use std::time::Duration;

use node_base::secrets::Secrets;
use node_cluster::identity::NodeIdentity;
use node_cluster::leader::ask_node;
use proto::peer::{Keys, request, response};

/// How long a start waits for the answers.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Chooses the key. If that is not the newest one, a task repeats this until it is, or until the node
/// has stopped.
pub(super) async fn choose(this_node: &Arc<NodeIdentity>, secrets: &Arc<Secrets>) {
    if !secrets.is_rotated() || secrets.seal_with_shared_key(&other_files(this_node).await) {
        return;
    }
    tracing::warn!(
        "another control node lacks the last key in `secrets.key`, so secrets are encrypted with an older one; add the key there and restart that node"
    );
    background::Essential
        .spawn("sealing key", wait_until_shared(this_node.clone(), Arc::downgrade(secrets)));
}

async fn wait_until_shared(this_node: Arc<NodeIdentity>, secrets: Weak<Secrets>) {
    loop {
        tokio::time::sleep(RETRY_INTERVAL).await;
        let files = other_files(&this_node).await;
        // The one that lacks the key may be the one that does not answer.
        let is_complete = files.len() >= this_node.contacts.all().len();
        let Some(secrets) = secrets.upgrade() else { return };
        if is_complete && secrets.seal_with_shared_key(&files) {
            return;
        }
    }
}

/// The key files of the other control nodes that answer.
async fn other_files(this_node: &NodeIdentity) -> Vec<String> {
    let ask = |(node, _)| async move {
        let asked = ask_node(&this_node.dialer, node, request::Kind::Keys(Keys {}));
        match tokio::time::timeout(ANSWER_TIMEOUT, asked).await {
            Ok(Ok(response::Kind::Keys(text))) => String::from_utf8(text).ok(),
            _ => None,
        }
    };
    let answers = futures::future::join_all(this_node.contacts.all().into_iter().map(ask)).await;
    answers.into_iter().flatten().collect()
}
