//! Time zones on the command line.

use calendar::Zone;
use clap_complete::CompletionCandidate;
use document::closest;

/// Finds a zone, or suggests one.
pub(crate) fn parse(text: &str) -> Result<Zone, String> {
    Zone::find(text).ok_or_else(|| {
        let names: Vec<String> = Zone::names().map(str::to_owned).collect();
        let wanted = text.to_lowercase().replace(' ', "_");
        // `berlin` means `Europe/Berlin`, which is not similar as a whole.
        let of_city =
            names.iter().find(|name| name.to_lowercase().ends_with(&format!("/{wanted}")));
        match of_city.map(String::as_str).or_else(|| closest(text, &names)) {
            Some(name) => format!("there is no such time zone; did you mean `{name}`?"),
            None => "there is no such time zone; write a name such as `Europe/Berlin`".to_owned(),
        }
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
