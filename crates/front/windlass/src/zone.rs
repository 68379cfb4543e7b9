//! Time zones on the command line.

use calendar::Zone;
use clap_complete::CompletionCandidate;

/// Finds a zone, or suggests one.
pub(crate) fn parse(text: &str) -> Result<Zone, String> {
    Zone::find(text).ok_or_else(|| {
        let hint = jobfile::zone_hint(text);
        let hint = hint.as_deref().unwrap_or("write a name such as `Europe/Berlin`");
        format!("there is no such time zone; {hint}")
    })
}

/// The names of all zones, for completion.
pub(crate) fn candidates() -> Vec<CompletionCandidate> {
    Zone::names().map(CompletionCandidate::new).collect()
}

/// The zone that this machine's cron and systemd use, if its name can be found out.
pub(crate) fn of_machine() -> Option<Zone> {
    match std::fs::read_link("/etc/localtime") {
        Ok(link) => {
            Zone::find(link.to_str()?.rsplit_once("zoneinfo/")?.1.trim_start_matches("posix/"))
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Some(Zone::default()),
        Err(_) => Zone::find(std::fs::read_to_string("/etc/timezone").ok()?.trim()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zones_are_suggested() {
        let check = |text, wanted: &str| {
            let error = parse(text).unwrap_err();
            assert!(error.contains(wanted), "{text}: {error}");
        };
        check("berlin", "`Europe/Berlin`?");
        check("New York", "`America/New_York`?");
        check("Europe/Berln", "`Europe/Berlin`?");
        check("x", "such as `Europe/Berlin`");
    }
}
