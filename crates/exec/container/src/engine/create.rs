//! Creates the container of an attempt, and explains why an engine has not started it.

use std::path::Path;

use model::{Controllers, NotStarted};

use super::client::{Engine, Error};
use super::{libpod, request, traits};
use crate::launch::{Task, cannot};
use crate::state;

/// Creates the container. Returns its id, and the limits that the engine does not enforce.
pub(super) fn create(task: &Task, engine: &Engine) -> Result<(String, Controllers), NotStarted> {
    // Podman would create a missing source of a mount.
    let mut paths = task.container.volumes.iter().filter(|volume| volume.is_path());
    let missing = paths.find(|volume| matches!(Path::new(&volume.source).try_exists(), Ok(false)));
    if let Some(volume) = missing {
        return Err(NotStarted::Refused(format!(
            "cannot mount `{}`: it does not exist",
            volume.source
        )));
    }

    let home = task.dir.make_home(rustix::process::geteuid().as_raw());
    let results = home.and_then(|home| state::make_results_dir(&home.join(&task.dir.name)));
    let results = results.map_err(cannot("make a directory for its results"))?;
    let body = request::create(task, &results);
    let body = body.ok_or_else(|| {
        NotStarted::Refused(
            "a container engine supports only items that are valid UTF-8".to_owned(),
        )
    })?;

    let name = request::name(task);
    let traits = task.traits();
    let (request, body) = if libpod::is_needed(&traits.podman_version, &body) {
        (libpod::CREATE.to_owned(), libpod::translate(&name, &body))
    } else {
        (format!("POST /containers/create?name={name}"), body)
    };
    let created = match engine.call(&request, &body) {
        // A cluster that was restored uses the numbers of runs again.
        Err(Error::Refused { status, message })
            if status == 409 || message.contains("already in use") =>
        {
            engine.remove_container(&name).and_then(|()| engine.call(&request, &body))
        }
        created => created,
    };
    let created = created.map_err(|error| not_started(engine, error))?;

    let id = created["Id"].as_str().unwrap_or_default();
    let noted = task
        .dir
        .write(state::ENGINE, &task.launch.engine)
        .and_then(|()| task.dir.write(state::ID, id));
    noted.map_err(cannot("note its container"))?;

    let enforced = Controllers::ALL.without(traits::dropped(&traits, &created));
    Ok((id.to_owned(), task.limits().controllers().without(enforced)))
}

/// Explains a call that has failed without starting anything. An outage of the engine costs the element nothing.
pub(super) fn not_started(engine: &Engine, error: Error) -> NotStarted {
    if matches!(error, Error::Unreachable { .. }) {
        return NotStarted::Postponed(error.to_string());
    }
    let may_be_outage = !matches!(error, Error::Refused { status: ..500, .. });
    if may_be_outage && let Some(fault) = engine.probe() {
        return NotStarted::Postponed(format!("its node cannot start it: {fault}"));
    }
    classify(error)
}

fn classify(error: Error) -> NotStarted {
    let Error::Refused { status, message } = error else {
        return NotStarted::Transient(error.to_string());
    };
    let has = |words: &[&str]| words.iter().any(|word| message.to_lowercase().contains(word));
    let is_of_program = has(&["exec: \"", "executable file"]);
    let is_of_task = status < 500
        || has(&["unable to find", "mount", "chdir", "device driver", "rlimit", "too low"]);
    let why = format!("the container engine refuses: {message}");
    if has(&["cdi devices"]) {
        NotStarted::Refused(format!("{why}; `nvidia-ctk cdi generate` describes the GPUs to it"))
    } else if is_of_program && has(&["not found", "no such file"]) {
        NotStarted::NotFound(why)
    } else if is_of_program {
        NotStarted::NotExecutable(why)
    } else if is_of_task && !has(&["no such image", "no space left", "no such container"]) {
        NotStarted::Refused(why)
    } else {
        NotStarted::Transient(why)
    }
}
