//! Finds the passwords in a command, so that the name of its job does not depend on them.
//!
//! All else must stay as it is, since it may be all that tells two lines apart. A name that left out the whole
//! command would confirm no guess at all, but different lines would then compete for it.

use crate::text::names_secret;

/// The programs that take a password with `-p`. For others, that is a port or a path.
const WITH_SHORT_FLAG: [&str; 3] = ["mysql", "mariadb", "sshpass"];

/// The command with `*` for each password.
pub(super) fn without_passwords(command: &str) -> String {
    let has_short_flag = WITH_SHORT_FLAG.iter().any(|program| command.contains(program));
    let mut public = String::new();
    let mut before = ["", ""];
    for part in command.split_inclusive([' ', '\t', '&', '?']) {
        let word = part.trim_end_matches([' ', '\t', '&', '?']);
        match password_in(word, before, has_short_flag) {
            Some((start, end)) => public.extend([&part[..start], "*", &part[end..]]),
            None => public.push_str(part),
        }
        if !word.is_empty() {
            before = [before[1], word];
        }
    }
    public
}

/// Where the password in a word begins and ends. `before` has the two words in front of it.
fn password_in(word: &str, before: [&str; 2], has_short_flag: bool) -> Option<(usize, usize)> {
    if let Some(of_url) = password_of_url(word) {
        return Some(of_url);
    }

    let [program, flag] = before;
    let takes_value = flag.starts_with("--") && !flag.starts_with("--no-") && !flag.contains('=');
    let follows_flag = takes_value && names_secret(flag);
    let start = if follows_flag || (flag == "-p" && program.ends_with("sshpass")) {
        0
    } else if flag == "-u" || flag == "--user" {
        word.find(':')? + 1
    } else if has_short_flag && word.starts_with("-p") {
        "-p".len()
    } else {
        let (name, _) = word.split_once('=').filter(|(name, _)| names_secret(name))?;
        name.len() + 1
    };

    // A flag, a path or a variable is no password.
    let value = word[start..].trim_start_matches(['"', '\'']);
    let is_password = !value.is_empty() && !value.starts_with(['-', '/', '~', '$']);
    is_password.then_some((start, word.len()))
}

fn password_of_url(word: &str) -> Option<(usize, usize)> {
    let login_start = word.find("://")? + "://".len();
    let authority = word[login_start..].split('/').next()?;
    let (login, _) = authority.rsplit_once('@')?;
    Some((login_start + login.find(':')? + 1, login_start + login.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_left_out() {
        for public in [
            "mysqldump -u root -p* sales > /srv/sales.sql",
            "mariadb-dump --password=* sales",
            "PGPASSWORD=* pg_dump sales && echo done",
            "restic --password  * backup",
            "/usr/bin/sshpass -p * rsync a b",
            "curl -u ann:* https://example.org",
            "psql postgres://ann:*@db/sales",
            "curl https://example.org/ping?id=7&token=*&job=a",
        ] {
            assert_eq!(without_passwords(&public.replace('*', "hunter2")), public);
        }
    }

    #[test]
    fn all_else_stays() {
        for command in [
            "psql -p5432 -u ann sales",
            "mysqldump -p sales",
            "mkdir -p größe && backup --key-file /etc/a --token=\"$TOKEN\" --password -v",
            "pg_dump --no-password sales",
            "curl https://ann@example.org:8443/a?id=7 ?? &&",
        ] {
            assert_eq!(without_passwords(command), command);
        }
    }
}
