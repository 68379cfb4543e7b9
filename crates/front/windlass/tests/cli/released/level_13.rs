//! The data of `c8e2ce7a`, at record level 13.

use testkit::etcd::Etcd;

use super::level_12::{assert_prints, goes_on};
use super::*;
use crate::jobs::line;
use crate::node::until;

#[test]
fn a_data_directory_of_c8e2ce7a_can_be_opened() {
    let (home, expected) = unpack("c8e2ce7a-directory.tar.gz");
    days_and_scripts_go_on(&goes_on(home, expected, &[]));
}

#[test]
fn a_journal_of_c8e2ce7a_in_etcd_can_be_opened() {
    let (home, expected) = unpack("c8e2ce7a-etcd.tar.gz");
    let mut etcd = Etcd::start(1);
    etcd.restore(&home.path().join("etcd.db"));
    days_and_scripts_go_on(&goes_on(home, expected, &["--journal", &etcd.address("sample")]));
}

fn days_and_scripts_go_on(node: &Node) {
    let day = "--from 2026-12-03 --to 2026-12-03";
    done(line(node, &format!("schedule backfill extract {day} --param mended=yes")));
    until(|| line(node, "logs report").stdout().contains("reports 2026-12-03"));
    assert_prints(node, "report", "reports 2026-12-03");

    assert_eq!(done(line(node, "run lenient")), "goes on after a failure\n");
}
