//! What a run is called where it is shown.

use proto::api::RunSummary;

/// Its title, or else its name, which may be empty.
pub(crate) fn of(run: &RunSummary) -> &str {
    let title = run.labels.iter().find(|label| label.name == model::job::TITLE);
    title.map_or(&run.name, |title| &title.value)
}
