//! Tests of the importers: short cases for each format, and complete files with snapshots.

mod common;
mod crontab;
mod files;
mod nomad;
mod systemd;
