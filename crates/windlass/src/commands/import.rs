//! `windlass import`: registers what other schedulers have been running.

mod crontab;
mod report;

use std::path::{Path, PathBuf};

use calendar::Zone;
use clap_complete::ArgValueCandidates;
use import::{Context, Cron, Import};
use proto::api::{UploadRequest, upload_request::Part};
use runner::user::User;
use tonic::Code;

use crate::client::{Client, Target};
use crate::failure::Failure;
use crate::job_file::read_text;
use crate::register::Registration;
use crate::show::time;
use crate::{complete, zone};
use crontab::Crontab;
use report::Report;

const EXAMPLES: &str = "\
Examples:
  windlass import crontab --dry-run
  windlass import crontab --take-over
  windlass import crontab /etc/cron.d/backup --system --take-over
  windlass import systemd /etc/systemd/system/backup.timer
  windlass import nomad report.nomad.hcl
  kubectl get cronjobs -o yaml | windlass import kubernetes -

The exit code is 1 if a line or a field was refused; all other jobs are
registered. `windlass help importing` tells how each format is read.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// Register the lines of a crontab
    Crontab(CrontabArgs),
    /// Register a systemd timer with its service
    Systemd(SystemdArgs),
    /// Register a periodic job of Nomad
    Nomad(NomadArgs),
    /// Register CronJobs of Kubernetes
    Kubernetes(KubernetesArgs),
}

#[derive(clap::Args, Debug)]
#[command(after_long_help = EXAMPLES)]
struct CrontabArgs {
    /// The crontab (`-`: stdin; default: your own, as `crontab -l` prints it)
    file: Option<PathBuf>,
    /// Read a user after the time, as in /etc/crontab and /etc/cron.d
    ///
    /// Files in these places are always read that way.
    #[arg(long)]
    system: bool,
    /// Read it as this cron does (default: cronie if this machine has it)
    #[arg(long, value_name = "CRON", value_parser = ["debian", "cronie"])]
    cron: Option<String>,
    /// Comment out each line that is registered, so that nothing runs twice
    #[arg(long, conflicts_with = "dry_run")]
    take_over: bool,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(clap::Args, Debug)]
struct SystemdArgs {
    /// The file of the timer
    timer: PathBuf,
    /// The file of its service (default: the one beside the timer)
    #[arg(long, value_name = "FILE")]
    service: Option<PathBuf>,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(clap::Args, Debug)]
struct NomadArgs {
    /// The job in HCL or JSON (`-`: stdin)
    file: PathBuf,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(clap::Args, Debug)]
struct KubernetesArgs {
    /// The manifests in YAML or JSON (`-`: stdin)
    file: PathBuf,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(clap::Args, Debug)]
struct CommonArgs {
    /// Only show what would be registered; this needs no node
    #[arg(long)]
    dry_run: bool,
    /// Time zone where the file names none (default: this machine's)
    #[arg(long, value_name = "ZONE", value_parser = zone::parse)]
    #[arg(add = ArgValueCandidates::new(zone::candidates))]
    zone: Option<Zone>,
    /// Run jobs as USER where the file names none
    #[arg(long, value_name = "USER")]
    run_as: Option<String>,
    /// Run the jobs only on NODE, which has their programs and files
    #[arg(long, value_name = "NODE", add = ArgValueCandidates::new(complete::nodes))]
    on: Option<String>,
    /// Begin the names that are made up with TEXT
    #[arg(long, value_name = "TEXT", default_value = "cron")]
    prefix: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    match args.command {
        Command::Crontab(args) => import_crontab(args, &target).await,
        Command::Systemd(SystemdArgs { timer, service, common }) => {
            let file_name = timer.file_name().unwrap_or_default().to_string_lossy().into_owned();
            let (timer_name, timer_text) =
                read_text(&or_template(timer.clone()), import::BYTES_MAX)?;
            let beside = || {
                or_template(timer.with_file_name(import::service_of_timer(&file_name, &timer_text)))
            };
            let service = read_text(&service.unwrap_or_else(beside), import::BYTES_MAX);
            let (service_name, service) = service
                .map_err(|failure| failure.hint("name the service with `--service FILE`"))?;
            let found = import::systemd(&file_name, &timer_text, &service, &common.context()?);
            let report = Report::new(found, vec![timer_name, service_name]);
            let advice = format!(
                "the timer runs as well until you stop it: `systemctl disable --now {file_name}`"
            );
            common.finish(report, &target, &advice).await
        }
        Command::Kubernetes(KubernetesArgs { file, common }) => {
            let (name, text) = read_text(&file, import::BYTES_MAX)?;
            let report = Report::new(import::kubernetes(&text, &common.context()?), vec![name]);
            common
                .finish(
                    report,
                    &target,
                    "Kubernetes runs the jobs as well until you suspend them there",
                )
                .await
        }
        Command::Nomad(NomadArgs { file, common }) => {
            let (name, text) = read_text(&file, import::BYTES_MAX)?;
            let report = Report::new(import::nomad(&text, &common.context()?), vec![name]);
            common
                .finish(report, &target, "Nomad runs the job as well until you stop it there")
                .await
        }
    }
}

/// The file of a unit. An instance such as `a@x.service` usually has none, but uses `a@.service`.
fn or_template(unit: PathBuf) -> PathBuf {
    let name = unit.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    match name.split_once('@').zip(name.rsplit_once('.')) {
        Some(((prefix, _), (_, kind))) if !unit.exists() => {
            unit.with_file_name(format!("{prefix}@.{kind}"))
        }
        _ => unit,
    }
}

async fn import_crontab(args: CrontabArgs, target: &Target) -> Result<u8, Failure> {
    let CrontabArgs { file, system, cron, take_over, common } = args;
    if take_over && file.as_deref() == Some(Path::new("-")) {
        return Err(Failure::usage("lines from stdin cannot be commented out")
            .hint("leave out `-` to take over your own crontab, or name its file"));
    }
    let crontab = Crontab::read(file)?;
    let has_cronie =
        || ["/usr/bin/cronnext", "/usr/sbin/crond"].iter().any(|it| Path::new(it).exists());
    let is_cronie = cron.map_or_else(has_cronie, |name| name == "cronie");
    let cron = if is_cronie { Cron::Cronie } else { Cron::Debian };
    let is_system = system || crontab.is_of_system();
    let found = import::crontab(&crontab.text, is_system, cron, &common.context()?);
    let mut report = Report::new(found, vec![crontab.name.clone()]);
    if !take_over || report.import.jobs.is_empty() {
        let advice =
            "cron runs these lines as well until you remove them; `--take-over` comments them out";
        return common.finish(report, target, advice).await;
    }
    let client = Client::connect(target).await?;
    let registration = common.registration(&client, &mut report.import).await?;
    let check = Registration { dry_run: true, ..registration.clone() };
    check.send(&client).await.map_err(|status| report.failure(&client, &registration, &status))?;
    // In this order a job never belongs to both.
    crontab.replace(&import::comment_out(&crontab.text, &report.import.jobs))?;
    let applied = registration.send(&client).await.map_err(|status| {
        let failure = report.failure(&client, &registration, &status);
        let may_be_done = matches!(status.code(), Code::Unavailable | Code::Unknown | Code::Cancelled | Code::Internal);
        match may_be_done || crontab.restore().is_err() {
            true => failure.hint("the lines stay commented out: look for the jobs with `windlass job ls`, and if they are missing, take the comments away and import again"),
            false => failure,
        }
    })?;
    report.print(&applied, common.json, "the lines are commented out, so cron no longer runs them")
}

impl CommonArgs {
    fn context(&self) -> Result<Context<'static>, Failure> {
        let unknown = || {
            Failure::usage("the time zone of this machine is not known")
                .hint("give it with `--zone`")
        };
        let zone = self.zone.clone().or_else(zone::of_machine).ok_or_else(unknown)?;
        let user = match &self.run_as {
            None => found(User::own()),
            Some(name) => find_user(name)
                .ok_or_else(|| Failure::usage(format!("--run-as: there is no user `{name}`")))?,
        };
        let (zone, run_as, prefix) =
            (zone.name().to_owned(), self.run_as.clone(), self.prefix.clone());
        Ok(Context { zone, user, run_as, find_user: &find_user, prefix, now_ms: time::now_ms() })
    }

    /// Registers the jobs, unless this is a dry run, and prints the report.
    async fn finish(
        &self,
        mut report: Report,
        target: &Target,
        advice: &str,
    ) -> Result<u8, Failure> {
        if self.dry_run || report.import.jobs.is_empty() {
            return report.print(&[], self.json, "nothing is registered");
        }
        let client = Client::connect(target).await?;
        let registration = self.registration(&client, &mut report.import).await?;
        let applied = registration.send(&client).await;
        let applied = applied.map_err(|status| report.failure(&client, &registration, &status))?;
        report.print(&applied, self.json, advice)
    }

    /// Completes the jobs with their node and their uploaded input.
    async fn registration(
        &self,
        client: &Client,
        import: &mut Import,
    ) -> Result<Registration, Failure> {
        for job in &mut import.jobs {
            let stdin = match job.stdin.clone().filter(|bytes| !bytes.is_empty()) {
                Some(bytes) => Some(upload(client, bytes).await?),
                None => None,
            };
            for task in &mut job.definition.job.tasks {
                task.process.stdin = stdin;
                task.nodes.names.extend(self.on.clone());
            }
        }
        let definitions = import.jobs.iter().map(|job| job.definition.clone()).collect();
        Ok(Registration { definitions, reason: "import".to_owned(), ..Registration::default() })
    }
}

fn found(user: User) -> import::User {
    import::User { name: user.name, home: user.home }
}

fn find_user(name: &str) -> Option<import::User> {
    User::find(name).map(found)
}

/// Uploads what a job reads from standard input, and returns its hash.
async fn upload(client: &Client, bytes: Vec<u8>) -> Result<[u8; 32], Failure> {
    let parts = [Part::Kind(proto::job::items::Kind::File as i32), Part::Data(bytes)];
    let answer = client
        .rpc
        .clone()
        .upload(tokio_stream::iter(parts.map(|part| UploadRequest { part: Some(part) })))
        .await;
    let answer = answer.map_err(|status| client.failure("upload the input of a job", &status))?;
    answer
        .into_inner()
        .blob
        .try_into()
        .map_err(|_| Failure::new("the node gave no name for an upload"))
}
