//! `windlass import`: registers what other schedulers have been running.

mod crontab;
mod deleted_files;
mod directory;
mod disk;
mod machine;
mod other_crontabs;
mod register;
mod report;
mod source;
mod taken_over;
mod timer;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use calendar::Zone;
use clap_complete::ArgValueCandidates;
use client::failure::exit;
use client::{Client, Target};
use import::{Choices, Context, Cron, Flag, Import, Note, UnitFile, Verdict};
use proto::api::{AppliedJob, ListSecretsRequest};
use tokio::sync::OnceCell;
use tonic::Code;
use users::{Key, User};

use crate::commands::job;
use crate::failure::Failure;
use crate::job_file::read_text;
use crate::{complete, zone};
use crontab::Crontab;
use directory::{Directory, Listed};
use disk::Disk;
use machine::LocalNode;
use other_crontabs::OtherCrontabs;
use report::Report;
use source::Source;
use taken_over::Destination;

const EXAMPLES: &str = "\
Examples:
  windlass import crontab --dry-run
  windlass import crontab --take-over
  windlass import crontab /etc/cron.d --take-over
  windlass import systemd /etc/systemd/system/backup.timer
  windlass import nomad report.nomad.hcl
  windlass import kubernetes backup.yaml --volume photos=/srv/photos
  kubectl get cronjobs,configmaps -o yaml | windlass import kubernetes -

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
    /// Register the lines of a crontab, or of a directory of them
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
    ///
    /// Of a directory, such as /etc/cron.d or cron's spool, all files are imported that cron reads.
    file: Option<PathBuf>,
    /// Read a user after the time, as in /etc/crontab and /etc/cron.d
    ///
    /// Files in these places are always read that way.
    #[arg(long)]
    system: bool,
    /// Cron dialect of the file (default: cronie if this machine has it)
    #[arg(long, value_name = "CRON", value_parser = ["debian", "cronie"])]
    cron: Option<String>,
    /// Comment out each line that is registered, so that nothing runs twice
    #[arg(long, conflicts_with = "dry_run")]
    take_over: bool,
    /// Keep the jobs of earlier imports that have lost their lines
    #[arg(long)]
    keep: bool,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(clap::Args, Debug)]
struct SystemdArgs {
    /// The file of the timer
    timer: PathBuf,
    /// The file of its service (default: the one that systemd finds)
    #[arg(long, value_name = "FILE")]
    service: Option<PathBuf>,
    /// Import a user timer, which runs as its user in the home directory
    ///
    /// Timers in directories such as ~/.config/systemd/user are always read that way.
    #[arg(long)]
    user: bool,
    #[command(flatten)]
    choices: ChoiceArgs,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(clap::Args, Debug)]
struct NomadArgs {
    /// The job in HCL or JSON (`-`: stdin)
    file: PathBuf,
    #[command(flatten)]
    choices: ChoiceArgs,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(clap::Args, Debug)]
struct KubernetesArgs {
    /// The manifests in YAML or JSON (`-`: stdin)
    file: PathBuf,
    /// Look for ConfigMaps and Secrets in FILE too (can be repeated)
    #[arg(long, value_name = "FILE")]
    with: Vec<PathBuf>,
    #[command(flatten)]
    choices: ChoiceArgs,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(clap::Args, Debug)]
struct ChoiceArgs {
    /// Set a variable or specifier that the file uses (can be repeated)
    #[arg(long, value_name = "NAME=VALUE", value_parser = pair)]
    set: Vec<(String, String)>,
    /// Mount a path of the nodes for a volume or a claim (can be repeated)
    #[arg(long, value_name = "NAME=PATH", value_parser = volume)]
    volume: Vec<(String, String)>,
    /// Name the variables that a secret sets (can be repeated)
    #[arg(long, value_name = "NAME=KEY,KEY", value_parser = pair)]
    secret_keys: Vec<(String, String)>,
    /// Read FILE for a template or an EnvironmentFile (can be repeated)
    #[arg(long = "file", value_name = "NAME=FILE", value_parser = pair)]
    files: Vec<(String, String)>,
    /// Ignore a field that cannot be imported (can be repeated)
    #[arg(long, value_name = "FIELD")]
    ignore: Vec<String>,
}

#[derive(clap::Args, Clone, Debug)]
struct CommonArgs {
    /// Only show what would be registered; this needs no node
    #[arg(long)]
    dry_run: bool,
    /// Time zone if the file sets none (default: this machine's)
    #[arg(long, value_name = "ZONE", value_parser = zone::parse)]
    #[arg(add = ArgValueCandidates::new(zone::candidates))]
    zone: Option<Zone>,
    /// Run jobs as USER if the file sets no user
    ///
    /// Default: the user as whom cron or systemd runs them.
    #[arg(long, value_name = "USER")]
    run_as: Option<String>,
    /// Run the jobs only on NODE, which has their programs and files
    ///
    /// Default: for crontabs and timers, the node of this machine.
    #[arg(long, value_name = "NODE", add = ArgValueCandidates::new(complete::nodes))]
    on: Option<String>,
    /// Prefix for generated job names
    #[arg(long, value_name = "TEXT", default_value = "cron")]
    prefix: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
    /// Finding it takes longer than all else, so the files of a directory share it.
    #[arg(skip)]
    local_node: Arc<OnceCell<Option<LocalNode>>>,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    match args.command {
        Command::Crontab(args) => import_crontab(args, &target).await,
        Command::Systemd(args) => import_systemd(args, &target).await,
        Command::Kubernetes(args) => import_kubernetes(args, &target).await,
        Command::Nomad(NomadArgs { file, choices, common }) => {
            let (name, text) = read_text(&file, import::BYTES_MAX)?;
            let found = import::nomad(&text, &common.context(choices.into())?);
            let advice = "Nomad runs the job as well until you stop it there";
            common.finish(Report::new(found, vec![name]), &target, advice).await
        }
    }
}

async fn import_kubernetes(args: KubernetesArgs, target: &Target) -> Result<u8, Failure> {
    let KubernetesArgs { file, with, choices, common } = args;
    let files = [file].into_iter().chain(with).map(|file| read_text(&file, import::BYTES_MAX));
    let (names, texts): (_, Vec<_>) = files.collect::<Result<_, _>>()?;
    let texts: Vec<_> = texts.iter().map(String::as_str).collect();
    let mut secrets = None;
    if !common.dry_run && texts[0].contains("secretRef") {
        let client = Client::connect(target).await?;
        let answer = client.jobs().list_secrets(ListSecretsRequest {}).await;
        let answer = answer.map_err(|status| client.failure("list secrets", &status))?;
        secrets = Some(answer.into_inner().secrets.into_iter().map(|it| it.name).collect());
    }
    let found = import::kubernetes(&texts, &Context { secrets, ..common.context(choices.into())? });
    let advice = "Kubernetes runs the jobs as well until you suspend them there";
    common.finish(Report::new(found, names), target, advice).await
}

async fn import_systemd(args: SystemdArgs, target: &Target) -> Result<u8, Failure> {
    let SystemdArgs { timer: path, service, user, choices, common } = args;
    let mut report = {
        let context = common.context(choices.into())?;
        let (timer_name, text) = read_text(&or_template(path.clone()), import::BYTES_MAX)?;
        let timer = UnitFile { path: &path.to_string_lossy(), text: &text };
        let service =
            service.unwrap_or_else(|| import::service_of_timer(timer, user, &context).into());
        let (service_name, text) = read_text(&service, import::BYTES_MAX)
            .map_err(|failure| failure.hint("name the service with `--service FILE`"))?;
        let service = UnitFile { path: &service_name, text: &text };
        let read = |context: &Context<'_>| import::systemd(timer, service, user, context);
        let files = vec![timer_name, service_name.clone()];
        common.read_for_node(context, target, files, read).await?
    };
    let is_of_user = user || path.parent().is_some_and(|above| above.ends_with("systemd/user"));
    if timer::is_off(&path, &or_template(path.clone()), is_of_user) {
        timer::pause_if_new(&mut report, target, common.dry_run).await?;
        return common.finish(report, target, "systemd does not start the timer").await;
    }
    let advice = format!(
        "the timer runs as well until you stop it: `systemctl{} disable --now {}`",
        if is_of_user { " --user" } else { "" },
        path.file_name().unwrap_or_default().display()
    );
    common.finish(report, target, &advice).await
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

async fn import_crontab(mut args: CrontabArgs, target: &Target) -> Result<u8, Failure> {
    let is_stdin = args.file.as_deref() == Some(Path::new("-"));
    if args.take_over && is_stdin {
        return Err(Failure::usage("lines from stdin cannot be commented out")
            .hint("leave out `-` to take over your own crontab, or name its file"));
    }

    let (report, applied) = match args.file.take() {
        Some(path) if !is_stdin && path.is_dir() => {
            import_directory(&path, &mut args, target).await?
        }
        file => args.import(file, target).await?,
    };
    let advice = if applied.is_empty() {
        "nothing is registered"
    } else if args.take_over || report.import.jobs.iter().all(|job| job.is_taken_over) {
        "the imported lines are commented out; cron still runs any others"
    } else {
        "cron runs these lines as well until you remove them; `--take-over` comments them out"
    };
    report.print(&applied, args.common.json, advice)
}

/// Imports each file by itself, so that a faulty one does not keep the others out.
async fn import_directory(
    path: &Path,
    args: &mut CrontabArgs,
    target: &Target,
) -> Result<(Report, Vec<AppliedJob>), Failure> {
    let directory = Directory::new(path)?;
    args.system |= directory.is_of_system();
    if !args.system && !directory.is_spool() && args.common.run_as.is_none() {
        let message = format!("`{}` is neither `cron.d` nor cron's spool", path.display());
        return Err(Failure::usage(message).hint(
            "if it holds crontabs, give `--system` if their lines have a user, or else `--run-as USER`; the scripts in `cron.daily` and its like are started by /etc/crontab",
        ));
    }

    let mut report = Report::default();
    let mut applied = Vec::new();
    for Listed { path, ignored } in directory.list(args.cron())? {
        let name = path.display().to_string();
        if let Some(why) = ignored {
            report.append(Report::of_left_out(
                name,
                Verdict::Warning,
                format!("is skipped: {why}"),
            ));
            continue;
        }
        match args.import(Some(path), target).await {
            Ok((of_file, jobs)) => {
                report.append(of_file);
                applied.extend(jobs);
            }
            Err(failure) if failure.exit == exit::UNREACHABLE && applied.is_empty() => {
                return Err(failure);
            }
            Err(failure) => {
                let text = failure.text().replace('\n', "; ");
                report.append(Report::of_left_out(name, Verdict::Refused, text));
            }
        }
    }

    // By now the jobs of a file that was only renamed have moved.
    if !args.common.dry_run && !args.keep {
        let client = Client::connect(target).await?;
        if let Some(node) = args.common.node(&client).await? {
            report.append(deleted_files::report(path, &node, &job::all(&client).await?.jobs));
        }
    }
    Ok((report, applied))
}

impl CrontabArgs {
    fn cron(&self) -> Cron {
        let has_cronie =
            || ["/usr/bin/cronnext", "/usr/sbin/crond"].iter().any(|path| Path::new(path).exists());
        let is_cronie = self.cron.as_ref().map_or_else(has_cronie, |name| name == "cronie");
        if is_cronie { Cron::Cronie } else { Cron::Debian }
    }

    /// Imports one crontab, by default the user's own. Returns the jobs that it has registered too.
    async fn import(
        &self,
        file: Option<PathBuf>,
        target: &Target,
    ) -> Result<(Report, Vec<AppliedJob>), Failure> {
        let crontab = Crontab::read(file)?;
        let run_as = self.common.run_as.clone().or_else(|| crontab.spool_user());
        let common = CommonArgs { run_as, ..self.common.clone() };
        let is_system = self.system || crontab.is_of_system();
        let mut mail_domains = None;
        let mut registered = Vec::new();
        if !common.dry_run {
            let client = Client::connect(target).await?;
            registered = job::all(&client).await?.jobs;
            if crontab.text.contains("MAILTO") {
                mail_domains = Some(register::mail_domains(&client).await?);
            }
        }

        let registered_names = registered.iter().map(|job| job.job.clone()).collect();
        let context =
            Context { mail_domains, registered_names, ..common.context(Choices::default())? };
        let found = import::crontab(&crontab.text, is_system, self.cron(), &context);
        let identity = crontab.identity(&context.user.name);
        let origin = crontab.origin(&context.user.name);
        let left_alone = common.left_alone(&crontab, &found, target).await?;
        let text = taken_over::without(&crontab.text, &left_alone);
        let read = |context: &Context<'_>| import::crontab(&text, is_system, self.cron(), context);
        let mut report =
            common.read_for_node(context, target, vec![crontab.name.clone()], read).await?;
        taken_over::complete_notes(&mut report.import, left_alone);

        if common.dry_run {
            return Ok((report, Vec::new()));
        }

        let mut client = Client::connect(target).await?;
        if let Some(node) = common.node(&client).await? {
            let source = Source::new(&identity, &node);
            let mut with_line = source::ids(&found);
            with_line.extend(source::ids(&report.import));
            with_line.extend(import::taken_over_jobs(&crontab.text).map(str::to_owned));

            let others = OtherCrontabs {
                registered: &registered,
                crontab: &crontab,
                source: &source,
                node: &node,
                is_system,
                cron: self.cron(),
            };
            let refusals = others.refusals(&mut client, &report.import.jobs).await?;
            report.refuse_lines(refusals);
            source.assign(&client, &registered, &mut report, with_line, self.keep).await?;
            report.origin = Some(origin);
        }
        if report.import.jobs.is_empty() {
            return Ok((report, Vec::new()));
        }

        let applied = if self.take_over && report.import.jobs.iter().any(|job| !job.is_taken_over) {
            take_over_lines(&crontab, &mut report, target).await?
        } else {
            register::all(&mut client, &mut report).await?
        };
        Ok((report, applied))
    }
}

/// Registers the imported jobs, and comments their lines out in the crontab.
async fn take_over_lines(
    crontab: &Crontab,
    report: &mut Report,
    target: &Target,
) -> Result<Vec<AppliedJob>, Failure> {
    let mut client = Client::connect(target).await?;
    let registration = register::prepare(&mut client, report).await?;
    register::check_node(&client, report).await?;

    // The lines are commented out first, so that cron and Windlass never both run a job.
    crontab.replace(&import::comment_out(&crontab.text, &report.import.jobs))?;
    registration.send(&client).await.map_err(|status| {
        let failure = report.failure(&client, &registration, &status);
        let may_be_done = matches!(status.code(), Code::Unavailable | Code::Unknown | Code::Cancelled | Code::Internal);
        if may_be_done || crontab.restore().is_err() {
            failure.hint("the lines stay commented out: look for the jobs with `windlass job ls`, and if they are missing, uncomment the lines and import again")
        } else {
            failure
        }
    })
}

impl CommonArgs {
    fn context(&self, choices: Choices) -> Result<Context<'static>, Failure> {
        let unknown = || {
            Failure::usage("the time zone of this machine is not known")
                .hint("give it with `--zone`")
        };
        let zone = self.zone.clone().or_else(zone::of_machine).ok_or_else(unknown)?;
        let user = match &self.run_as {
            None => found(User::own()),
            Some(name) => find_user(name).ok_or_else(|| {
                Failure::usage(format!("cannot run jobs as `{name}`: there is no such user"))
            })?,
        };
        Ok(Context {
            zone: zone.name().to_owned(),
            user,
            run_as: self.run_as.clone(),
            find_user: &find_user,
            disk: &Disk,
            directory: std::env::current_dir().unwrap_or_default().display().to_string(),
            choices,
            secrets: None,
            mail_domains: None,
            node: self.on.clone(),
            taken_names: Vec::new(),
            registered_names: Vec::new(),
            prefix: self.prefix.clone(),
            now_ms: system::now_ms(),
        })
    }

    /// A refusal for each line that was taken over, but whose job must not be updated. A dry run knows of none.
    async fn left_alone(
        &self,
        crontab: &Crontab,
        found: &Import,
        target: &Target,
    ) -> Result<Vec<Note>, Failure> {
        if self.dry_run || !found.jobs.iter().any(|job| job.is_taken_over) {
            return Ok(Vec::new());
        }

        let client = Client::connect(target).await?;
        let node = self.node(&client).await?;
        let has_zone = self.zone.is_some() || crontab.text.contains("CRON_TZ");
        taken_over::left_alone(&client, found, Destination { node: node.as_deref(), has_zone })
            .await
    }

    /// The node that `--on` names, or else that of this machine.
    async fn node(&self, client: &Client) -> Result<Option<String>, Failure> {
        let local = self.local_node.get_or_try_init(|| LocalNode::find(client)).await?.as_ref();
        Ok(self.on.clone().or_else(|| Some(local?.name.clone())))
    }

    /// Reads a crontab or a timer for the node of this machine, or for the one that `--on` names. Other machines
    /// may have the same file, so its jobs leave those of other nodes alone.
    async fn read_for_node(
        &self,
        context: Context<'_>,
        target: &Target,
        files: Vec<String>,
        read: impl Fn(&Context<'_>) -> Import,
    ) -> Result<Report, Failure> {
        let found = read(&context);
        if self.dry_run || found.jobs.is_empty() {
            return Ok(Report::new(found, files));
        }

        let client = Client::connect(target).await?;
        let local = self.local_node.get_or_try_init(|| LocalNode::find(&client)).await?.as_ref();
        let Some(node) = self.on.clone().or_else(|| Some(local?.name.clone())) else {
            let addr = &client.addr;
            let message = format!(
                "the node at {addr} is not on this machine, to which the jobs belong; nothing is registered"
            );
            return Err(Failure::new(message)
                .hint("name the node that has their programs and files with `--on NODE`"));
        };
        if let Some(local) = local.filter(|local| local.name == node) {
            local.check_users(&found.jobs)?;
        }

        let taken_names = register::taken_names(&client, &found, &node).await?;
        let report =
            Report::new(read(&Context { taken_names, node: Some(node), ..context }), files);
        if self.on.is_none() {
            register::check_node(&client, &report).await?;
        }
        Ok(report)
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
        let applied = register::all(&mut Client::connect(target).await?, &mut report).await?;
        report.print(&applied, self.json, advice)
    }
}

impl From<ChoiceArgs> for Choices {
    fn from(args: ChoiceArgs) -> Choices {
        let mut choices = Choices::default();
        for (flag, pairs) in [
            (Flag::Set, args.set),
            (Flag::Volume, args.volume),
            (Flag::SecretKeys, args.secret_keys),
            (Flag::File, args.files),
        ] {
            for (name, value) in &pairs {
                choices.add(flag, name, value);
            }
        }
        for field in &args.ignore {
            choices.add(Flag::Ignore, field, "");
        }
        choices
    }
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("it needs a name, `=` and a value")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn volume(text: &str) -> Result<(String, String), &'static str> {
    let (name, source) = pair(text)?;
    if !source.starts_with('/') && !model::job::is_simple_name(&source) {
        return Err("after `=` it needs an absolute path, or the name of a volume of the engine");
    }
    Ok((name, source))
}

fn found(user: User) -> import::User {
    import::User { name: user.name, home: user.home }
}

fn find_user(name: &str) -> Option<import::User> {
    Key::Name(name.to_owned()).look_up().ok().map(found)
}
