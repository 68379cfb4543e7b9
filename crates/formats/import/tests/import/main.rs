//! Tests of the importers: short cases for each format, and complete files with snapshots.

mod common;
mod crontab;
mod files;
mod kubernetes;
mod nomad;
mod pods;
mod systemd;
mod templates;
mod units;
