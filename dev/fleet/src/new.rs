//! The life of a new fleet: it is installed, tested, and then removed or kept.

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};
use testkit::Rng;

use crate::fleet::Fleet;
use crate::options::Options;
use crate::plan::Step;
use crate::site::{Lifetime, Site};
use crate::{install, kept, plan, probe, round};

/// Makes a fleet, runs a round on it, and then removes or keeps it, also after a failure.
pub fn run(args: &[String]) -> Result<()> {
    let options = &Options::parse(args)?;
    let lifetime = if options.keeps { Lifetime::Kept } else { Lifetime::Program };
    let (site, mut process) = Site::open(&options.system, lifetime);
    let fleet = Fleet::at(site);

    let has_passed = catch_unwind(AssertUnwindSafe(|| install_and_test(&fleet, options))).is_ok();
    if !has_passed {
        save_logs(&fleet, &options.logs)?;
    }

    if options.keeps {
        kept::hand_over(&fleet);
    } else {
        fleet.site.close();
        process.wait()?;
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
