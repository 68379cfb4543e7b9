//! The findings as text for people.

use model::FindingKind;
use proto::api::Diagnosis;

use crate::show::table::printable;

pub(super) fn render(diagnosis: &Diagnosis) -> String {
    let mut page = String::new();
    let mut problems = 0;
    let mut is_complete = true;
    for finding in &diagnosis.findings {
        let label = if finding.kind == FindingKind::NotExamined {
            is_complete = false;
            "unknown"
        } else if finding.is_problem {
            problems += 1;
            "problem"
        } else {
            "advice"
        };
        add(&mut page, label, finding.text());
        add(&mut page, "  repair", &finding.repair);
        add(&mut page, "", &format!("$ {}", finding.command));
        page.push('\n');
    }

    if diagnosis.omitted > 0 {
        add(&mut page, "omitted", &format!("{} more findings", diagnosis.omitted));
    }
    if let Some(leader) = &diagnosis.leader {
        add(&mut page, "nodes", &format!("{}, led by {leader}", diagnosis.nodes));
    }
    if let Some(survives) = &diagnosis.survives {
        add(&mut page, "survives", survives);
    }
    let mut verdict = match problems {
        0 => "no problem".to_owned(),
        1 => "1 problem".to_owned(),
        count => format!("{count} problems"),
    };
    if !is_complete {
        verdict.push_str(" so far, but the examination is incomplete");
    }
    add(&mut page, "found", &verdict);
    page
}

/// Adds the lines of a text, with the label before the first one.
fn add(page: &mut String, mut label: &str, text: &str) {
    for line in text.lines() {
        page.push_str(&format!("{label:<10}{}\n", printable(line)));
        label = "";
    }
}

#[cfg(test)]
mod tests {
    use proto::api::Finding;

    use super::*;

    #[test]
    fn an_incomplete_examination_says_so() {
        let findings = vec![Finding::new(FindingKind::NotExamined, "it was refused")];
        let page = render(&Diagnosis { findings, ..Diagnosis::default() });
        assert!(page.starts_with("unknown ") && page.ends_with("is incomplete\n"), "{page}");
    }

    #[test]
    fn advice_is_shown_and_not_counted() {
        let advice = Finding::new(FindingKind::VersionsDiffer, "they differ")
            .quoting("one\ntwo")
            .with_repair("upgrade", "true");
        let page = render(&Diagnosis { findings: vec![advice], ..Diagnosis::default() });
        let expected = [
            "advice    they differ: one",
            "          two",
            "  repair  upgrade",
            "          $ true",
            "",
            "found     no problem",
        ];
        assert_eq!(Vec::from_iter(page.lines()), expected);
    }
}
