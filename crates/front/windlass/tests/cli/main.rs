//! Tests the binary from outside: its output on both streams and its exit code.
//!
//! `testkit` starts real nodes and runs commands, `node` compares their output with snapshots, and `scripted` is a
//! fake node with scripted responses.

#![allow(clippy::disallowed_methods, reason = "this is no part of the product")]
// The lint also applies to helpers outside of `#[test]` functions.
#![allow(clippy::unwrap_used)]

#[macro_use]
mod node;
mod scripted;
mod terminal;

mod access;
mod arrays;
mod audit;
mod by_hand;
mod caller;
mod capacity;
mod checkpoints;
mod config;
mod containers;
mod copied_directory;
mod criu;
mod dashboard;
mod disconnects;
mod doctor;
mod documented;
mod drain;
mod each_file;
mod ecs;
mod ended_runs;
mod exec;
mod fetching;
mod files;
mod full_disk;
mod graphs;
mod grpc;
mod help_pages;
mod hints;
mod hold;
mod interactive;
mod jobs;
mod keyspace;
mod later_starts;
mod leftovers;
mod lifecycle;
mod limits;
mod logging;
mod lost_output;
mod many_runs;
mod merged_output;
mod metrics;
mod output_disk;
mod output_files;
mod oversized;
mod page;
mod people;
mod placement;
mod process;
mod processors;
mod python;
mod python_package;
mod queries;
mod recovery;
mod released;
mod requests;
mod rest;
mod run;
mod schemas;
mod secret_names;
mod secrets;
mod secured;
mod sharing;
mod signals;
mod slow_readers;
mod slurm;
mod surroundings;
mod sweeps;
mod tasks;
mod tokens;
mod top;
mod traces;
mod usage;
mod waiting;
mod watch;
mod whole_runs;
