//! Gives an attempt the image of its task, and never another one (`docs/adr/0068-one-image.md`).
//!
//! If the task had none when the attempt was assigned, the node resolves the name, and the attempt waits until the
//! cluster has committed that image or another node's. A member of a gang also waits until all members have it.

use std::sync::Arc;

use container::engine::PullError;
use model::{Attempt, PinnedImage, Pull};
use proto::supervisor::Staged;

use super::images::{Images, Provided, Wanted};

/// An attempt that has all it needs, if its run uses the image that this node has found.
pub(super) struct Undecided {
    pub(super) found: PinnedImage,
    staged: Staged,
    wanted: Wanted,
}

/// Finds or pulls the image that the task names. The error is the answer for the supervisor.
pub(super) async fn resolve(
    images: Arc<Images>,
    wanted: Wanted,
    staged: Staged,
) -> Result<Box<Undecided>, Box<Staged>> {
    let name = wanted.container.image.clone();
    let provided = match images.provide(wanted.clone()).await {
        Ok(provided) => provided,
        Err(error) => return Err(Box::new(failed(staged, &name, &error))),
    };

    let found = identity(&name, &provided);
    if !found.is_valid() {
        let error = PullError::Final("the engine reports an invalid id or digest".to_owned());
        return Err(Box::new(failed(staged, &name, &error)));
    }
    Ok(Box::new(Undecided { staged: with_image(staged, provided), found, wanted }))
}

impl Undecided {
    pub(super) fn attempt(&self) -> Attempt {
        self.staged.attempt.unwrap_or_default().into()
    }

    /// The answer for the supervisor, if the attempt may start with what the node has found.
    pub(super) fn into_staged(self) -> Staged {
        self.staged
    }

    /// Gets the image of the task instead of the one that the node has found.
    pub(super) async fn replace(
        self,
        images: Arc<Images>,
        pinned: PinnedImage,
    ) -> Result<Box<Undecided>, Box<Staged>> {
        provide(images, self.wanted, pinned, self.staged).await
    }
}

/// Finds or pulls the image of a task. The error is the answer for the supervisor.
pub(super) async fn provide(
    images: Arc<Images>,
    wanted: Wanted,
    pinned: PinnedImage,
    staged: Staged,
) -> Result<Box<Undecided>, Box<Staged>> {
    let wanted = Wanted { refresh: false, ..wanted };
    let error = match find_or_pull(images, wanted.clone(), &pinned).await {
        Ok(provided) => {
            let staged = with_image(staged, provided);
            return Ok(Box::new(Undecided { staged, found: pinned, wanted }));
        }
        Err(PullError::Final(why)) => PullError::Final(format!("{why}; {}", advice(&pinned))),
        Err(error) => error,
    };
    Err(Box::new(failed(staged, &pinned.name, &error)))
}

async fn find_or_pull(
    images: Arc<Images>,
    wanted: Wanted,
    pinned: &PinnedImage,
) -> Result<Provided, PullError> {
    let named = |image: &str, pull| {
        let mut wanted = wanted.clone();
        image.clone_into(&mut wanted.container.image);
        wanted.container.pull = pull;
        wanted
    };

    // The id comes first: an image that was loaded from a file, or has lost its tag, may have no digest.
    match images.clone().provide(named(&pinned.id, Pull::Never)).await {
        Err(PullError::Final(_)) => {}
        result => return result,
    }

    if !pinned.digest.is_empty() {
        let pull = if wanted.container.pull == Pull::Never { Pull::Never } else { Pull::Missing };
        return images.provide(named(&pinned.reference(), pull)).await;
    }

    // Without a digest only the name can be pulled, which may still bring the same image.
    let provided = images.provide(named(&pinned.name, wanted.container.pull)).await?;
    if provided.image.id != pinned.id {
        return Err(PullError::Final(format!("on this node it is {}", provided.image.id)));
    }
    Ok(provided)
}

/// What to do if a node cannot get the image of a run.
fn advice(pinned: &PinnedImage) -> String {
    let PinnedImage { name, id, digest, .. } = pinned;
    let anew = format!("`windlass rerun --failed --image {name}` resolves the name again");
    if digest.is_empty() {
        return format!(
            "the run uses {id}, which is from no registry: copy it to this node with `save` and `load` of Docker or Podman, or push it; {anew}"
        );
    }
    format!(
        "the run uses {digest}, which its first node had: make that available to this node, or update the copies of the nodes; {anew}"
    )
}

fn identity(name: &str, provided: &Provided) -> PinnedImage {
    PinnedImage {
        name: name.to_owned(),
        id: provided.image.id.clone(),
        digest: provided.image.digest.clone().unwrap_or_default(),
        ..PinnedImage::default()
    }
}

fn with_image(staged: Staged, provided: Provided) -> Staged {
    let Provided { socket, traits, image } = provided;
    Staged { engine: socket, traits: Some(traits), image_id: image.id, ..staged }
}

fn failed(staged: Staged, name: &str, error: &PullError) -> Staged {
    Staged {
        is_transient: !matches!(error, PullError::Final(_)),
        is_postponed: matches!(error, PullError::Postponed(_)),
        fault: format!("cannot get the image `{name}`: {error}"),
        ..staged
    }
}
