//! The commands for a fleet that was left running.
//!
//! Its directory gets a copy of this program, so the commands need no cargo, and know which fleet is meant.

use std::os::unix::process::CommandExt as _;
use std::process::Stdio;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use testkit::Rng;

use crate::fleet::Fleet;
use crate::machine::Machine;
use crate::plan::{self, Step};
use crate::round;
use crate::site::Site;

/// Leaves the program with the fleet, and prints how to use it.
pub(crate) fn hand_over(fleet: &Fleet) {
    std::fs::copy(std::env::current_exe().unwrap(), fleet.site.path("fleet")).unwrap();
    println!("\n{}", usage(fleet));
}

/// Runs a command for the fleet in whose directory this program is.
pub fn run(args: &[String]) -> Result<()> {
    let program = std::env::current_exe().context("finding this program")?;
    let site = Site::at(program.parent().context("finding its directory")?.to_owned());
    ensure!(site.path("machines").is_dir(), "no fleet is here: run `cargo xtask fleet --keep`");
    let fleet = Fleet::at(site);

    let words = Vec::from_iter(args.iter().map(String::as_str));
    let machine = |name| fleet.machine(name).context(format!("the fleet has no machine `{name}`"));
    match words[..] {
        ["enter", name] => return enter(machine(name)?, &["bash", "--login"]),
        ["enter", name, ref command @ ..] => return enter(machine(name)?, command),
        ["event", _, ..] => {
            let steps = words[1..].iter().map(|word| Step::parse(word)).collect::<Result<_>>()?;
            round::run(&fleet, steps, &mut Rng::new());
        }
        ["boot", name] => machine(name)?.boot(),
        ["clock", name, seconds] => {
            let error_s: i64 = seconds.parse().context("reading the seconds")?;
            machine(name)?.set_clock_error(error_s);
        }
        ["stop"] => fleet.site.close(),
        _ => bail!("this is no command\n\n{}", usage(&fleet)),
    }
    Ok(())
}

/// Becomes a command on a machine, and so returns only an error.
fn enter(machine: &Machine, words: &[&str]) -> Result<()> {
    let mut command = machine.command(words[0]).map_err(|failure| anyhow!(failure))?;
    command.args(&words[1..]).stdin(Stdio::inherit());
    command.envs(std::env::var_os("TERM").map(|term| ("TERM", term)));
    machine.join_cgroup();
    Err(command.exec()).context("starting `nsenter`")
}

fn usage(fleet: &Fleet) -> String {
    let mut machines = String::new();
    for machine in &fleet.machines {
        let roles = if machine.is_control { "control, worker" } else { "worker" };
        machines += &format!("  {:8} {:12} {roles}\n", machine.name, machine.address());
    }
    let (program, shared) = (fleet.site.path("fleet"), fleet.site.shared());
    let (program, shared, events) = (program.display(), shared.display(), plan::names());
    format!(
        "\
the machines:
{machines}
all of them and the host see {shared}

  {program} enter MACHINE [COMMAND…]
      a shell or a command as root
  {program} event EVENT[:busy][@MACHINE]…
      inject events, and check the fleet after each
  {program} clock MACHINE SECONDS
      set its clock this far ahead, or behind; 0 corrects it
  {program} boot MACHINE
      switch it on after `systemctl poweroff`
  {program} stop
      switch all off, and delete their files

the events: {events}"
    )
}
