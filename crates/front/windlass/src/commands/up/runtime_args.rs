//! The flags of `up` for the programs that run and dump tasks, and the labels that say what was found.

use std::path::{Path, PathBuf};

use container::engine::{self, Engine};
use model::{Checkpoint, Container};

use crate::failure::Failure;

#[derive(clap::Args, Debug)]
pub(super) struct RuntimeArgs {
    /// Socket of Docker or Podman for running images, or `none` to disable
    ///
    /// Default: the socket in DOCKER_HOST, or else the standard socket of Docker or Podman, if it exists.
    #[arg(long, value_name = "SOCKET", value_parser = socket, hide_short_help = true)]
    container_engine: Option<PathBuf>,
    /// Path of CRIU for checkpoints of tasks, or `none` to disable
    ///
    /// Default: the one in PATH, if the node runs as root. The node tests CRIU at each start.
    #[arg(long, value_name = "PROGRAM", value_parser = program, hide_short_help = true)]
    criu: Option<PathBuf>,
}

/// What a node has for its tasks.
pub(super) struct Runtimes {
    pub(super) engine: Option<PathBuf>,
    pub(super) criu: Option<PathBuf>,
    pub(super) labels: Vec<(&'static str, String)>,
}

impl RuntimeArgs {
    /// Looks for them, and tries CRIU. One that was asked for has to work.
    pub(super) fn find(&self, exe: &Path) -> Result<Runtimes, Failure> {
        let engine = self.container_engine.clone().or_else(engine::find);
        let engine = engine.filter(|socket| socket.is_absolute());
        let kind = |socket: &PathBuf| (Container::ENGINE_LABEL, engine::kind(socket).to_owned());
        let labels = engine.iter().map(kind).collect();
        let mut found = Runtimes { engine, criu: None, labels };
        let program = self.criu.clone().or_else(container::criu::find);
        let Some(program) = program.filter(|program| program.is_absolute()) else {
            return Ok(found);
        };
        match container::criu::try_out(exe, &program) {
            Ok(version) => found.add_criu(program, version),
            Err(why) if self.criu.is_some() => {
                return Err(Failure::new(format!("`--criu`: the test of CRIU failed: {why}"))
                    .hint(
                        "`criu check` says what the kernel lacks; `--criu none` starts without it",
                    ));
            }
            Err(why) => {
                tracing::warn!(
                    why,
                    "the test of CRIU failed, so this node cannot checkpoint tasks with CRIU; nothing else is affected, and `--criu none` skips the test"
                )
            }
        }
        Ok(found)
    }
}

impl Runtimes {
    fn add_criu(&mut self, program: PathBuf, version: String) {
        match self.engine.as_ref().map(|socket| Engine::new(socket).check_checkpoints()) {
            Some(Ok(())) => self.labels.push((Checkpoint::CRIU_ENGINE_LABEL, "docker".to_owned())),
            Some(Err(why)) => tracing::info!(why, "no container is dumped here"),
            None => {}
        }
        self.labels.push((Checkpoint::CRIU_LABEL, version));
        self.criu = Some(program);
    }
}

fn socket(text: &str) -> Result<PathBuf, String> {
    match text.strip_prefix("unix://").unwrap_or(text) {
        path if path.starts_with('/') || text == "none" => Ok(path.into()),
        _ => Err("expected the absolute path of a socket on this machine, or `none`".to_owned()),
    }
}

fn program(text: &str) -> Result<PathBuf, String> {
    let is_valid = text.starts_with('/') || text == "none";
    if !is_valid {
        return Err("expected an absolute path, or `none`".to_owned());
    }
    Ok(text.into())
}
