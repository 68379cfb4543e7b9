//! What a run is called where it is shown.

use proto::api::RunSummary;

/// Its name and its title, as far as it has them.
pub(crate) fn of(run: &RunSummary) -> String {
    let title = run.labels.iter().find(|label| label.name == model::job::TITLE);
    match title.map(|title| &title.value).filter(|title| !title.is_empty() && **title != run.name) {
        Some(title) if run.name.is_empty() => title.clone(),
        Some(title) => format!("{} ({title})", run.name),
        None => run.name.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_title_does_not_hide_the_name() {
        let shown = |name: &str| {
            let mut run = RunSummary { name: name.into(), ..RunSummary::default() };
            run.labels.push(Default::default());
            (run.labels[0].name, run.labels[0].value) = ("title".into(), "draft".into());
            of(&run)
        };
        assert_eq!(["nightly", "", "draft"].map(shown), ["nightly (draft)", "draft", "draft"]);
    }
}
