//! Answers the requests of other control nodes for data that is stored here.

use std::sync::Arc;

use ::history::History;
use model::{Items, NodeId};
use output_reader::Tails;
use peer::service::Refused as ServiceRefusal;
use proto::peer::Piece;
use proto::peer::copy_request::Wanted;
use tokio::sync::mpsc;

use super::history;
use crate::files::ItemLists;
use crate::repair::Repair;

/// Serves lists, history and tails to other control nodes.
pub struct CopyServer {
    pub lists: Arc<ItemLists>,
    pub history: Arc<History>,
    pub tails: Arc<Tails>,
    pub repair: Arc<Repair>,
}

impl CopyServer {
    /// Fetches a list from the node that offers it.
    pub(crate) async fn keep_list(&self, from: NodeId, list: Items) -> Result<(), ServiceRefusal> {
        let kept = self.lists.count_from(&[from], list).await;
        kept.map(|_| ()).map_err(|fault| ServiceRefusal::Unavailable(format!("the list: {fault}")))
    }

    /// Sends the requested data.
    pub(crate) async fn send(
        &self,
        wanted: Wanted,
        pieces: mpsc::Sender<Piece>,
    ) -> Result<(), ServiceRefusal> {
        match wanted {
            Wanted::List(list) => {
                let list = Items::try_from(list);
                let list = list.map_err(|error| ServiceRefusal::Unavailable(error.to_string()))?;
                self.lists.send(list, pieces).await
            }
            Wanted::Tails(wanted) => {
                output_reader::send_tails(self.tails.clone(), wanted, pieces).await
            }
            Wanted::Inventory(wanted) => self.repair.send_inventory(wanted, pieces).await,
            Wanted::Content(wanted) => self.repair.send_content(wanted, pieces).await,
            Wanted::History(wanted) => {
                history::send(self.history.clone(), wanted.through, pieces).await
            }
        }
    }
}
