//! Tests Windlass as it is deployed: on five machines with systemd, from the Debian package, with default settings.
//!
//! Other tests start bare processes, and break them. This one does what happens to healthy servers every month:
//! restarts, upgrades, new addresses, wrong clocks. `cargo xtask fleet` builds the packages and starts it.
//!
//! It must never give a node a setting that the guide does not, or reach anything but its own machines.

// A panic is how a test fails.
#![allow(clippy::unwrap_used)]

mod events;
mod plan;
mod probe;
mod round;
mod work;

mod clock;
mod fleet;
mod install;
mod machine;
mod polling;
mod shell;
mod site;

mod kept;
mod options;

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Result, ensure};
use testkit::Rng;

use crate::fleet::Fleet;
use crate::options::Options;
use crate::plan::Step;
use crate::site::{Lifetime, Site};

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let done = match args.split_first() {
        Some((first, rest)) if first == "new" => Options::parse(rest).and_then(|it| run_new(&it)),
        _ => kept::run(&args),
    };
    if let Err(error) = done {
        eprintln!("error: {error:#}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

/// Makes a fleet, runs a round on it, and then removes or keeps it, also after a failure.
fn run_new(options: &Options) -> Result<()> {
    let lifetime = if options.keeps { Lifetime::Kept } else { Lifetime::Program };
    let (site, mut first_process) = Site::open(&options.system, lifetime);
    let fleet = Fleet::at(site);

    let has_passed = catch_unwind(AssertUnwindSafe(|| install_and_test(&fleet, options))).is_ok();
    if !has_passed {
        save_logs(&fleet, &options.logs)?;
    }

    if options.keeps {
        kept::hand_over(&fleet);
    } else {
        fleet.site.close();
        first_process.wait()?;
    }
    ensure!(has_passed, "the fleet has failed; its logs are in `{}`", options.logs.display());
    Ok(())
}

fn install_and_test(fleet: &Fleet, options: &Options) {
    let begun = Instant::now();
    fs::copy(&options.package, fleet.package()).unwrap();
    let mut first_package = fleet.package();
    if let Some(older) = &options.older_package {
        first_package.set_file_name("older.deb");
        fs::copy(older, &first_package).unwrap();
    }
    install::cluster(fleet, &first_package);
    probe::all(fleet);
    println!("five machines are installed after {:.1?}", begun.elapsed());

    let mut rng = Rng::new();
    let steps = choose_steps(fleet, options, &mut rng);
    if !steps.is_empty() {
        round::run(fleet, steps, &mut rng);
    }
}

fn choose_steps(fleet: &Fleet, options: &Options, rng: &mut Rng) -> Vec<Step> {
    let is_for_trials = options.keeps && !options.is_short;
    if is_for_trials || !options.steps.is_empty() {
        return options.steps.clone();
    }

    let mut steps = Vec::new();
    if options.older_package.is_some() {
        steps.extend(plan::rolling_upgrade(fleet, rng));
    }
    steps.extend(if options.is_short { plan::short(rng) } else { plan::whole(rng) });
    steps
}

fn save_logs(fleet: &Fleet, dir: &Path) -> Result<()> {
    fs::create_dir_all(dir)?;
    for machine in &fleet.machines {
        let log = machine.log().unwrap_or_else(|failure| failure);
        fs::write(dir.join(format!("{}.log", machine.name)), log)?;
    }
    Ok(())
}
