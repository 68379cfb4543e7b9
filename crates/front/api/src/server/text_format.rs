//! The older text format of Prometheus, for clients that ask for plain text.
//!
//! It has the same samples as OpenMetrics, but a family has the name of its samples (for a counter
//! that ends in `_total`), and some types have other names or none.

use std::fmt::Write;

/// The media type.
pub(super) const MEDIA_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Converts OpenMetrics to this format.
pub(super) fn text_format(open: &str) -> String {
    let mut text = String::with_capacity(open.len());
    let mut help = "";
    for line in open.lines() {
        let mut words = line.splitn(4, ' ');
        match (words.next(), words.next(), words.next(), words.next()) {
            // The help line comes before the type, which determines the family's name.
            (Some("#"), Some("HELP"), Some(_), help_text) => help = help_text.unwrap_or_default(),
            (Some("#"), Some("TYPE"), Some(name), Some(kind)) => {
                let (ending, kind) = match kind {
                    "counter" => ("_total", "counter"),
                    "info" => ("_info", "gauge"),
                    "unknown" => ("", "untyped"),
                    other => ("", other),
                };
                let _ =
                    writeln!(text, "# HELP {name}{ending} {help}\n# TYPE {name}{ending} {kind}");
            }
            // Units and the end marker exist only in OpenMetrics.
            (Some("#"), ..) => {}
            _ => _ = writeln!(text, "{line}"),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_family_has_the_name_of_its_samples() {
        let open = "# HELP runs Runs.\n# TYPE runs counter\nruns_total{a=\"# b\"} 3\n\
            # HELP build The binary.\n# TYPE build info\nbuild_info{version=\"1\"} 1\n\
            # HELP disk_bytes Free.\n# TYPE disk_bytes gauge\n# UNIT disk_bytes bytes\ndisk_bytes 7\n# EOF\n";
        let expected = "# HELP runs_total Runs.\n# TYPE runs_total counter\nruns_total{a=\"# b\"} 3\n\
            # HELP build_info The binary.\n# TYPE build_info gauge\nbuild_info{version=\"1\"} 1\n\
            # HELP disk_bytes Free.\n# TYPE disk_bytes gauge\ndisk_bytes 7\n";
        assert_eq!(text_format(open), expected);
    }
}
