//! The group of this process, which its tasks do not get: they have the primary group of their user.

use model::words::shell_line;
use users::ChangedGroup;

use crate::failure::Failure;

/// Refuses to submit under `sg` or `newgrp` if the job's files would belong to a group that others share.
///
/// A group of the user alone shows them to nobody else, and `newgrp docker` is common with such a group.
pub fn refuse_changed_group() -> Result<(), Failure> {
    let Some(ChangedGroup { current, primary, is_primary_private: false }) = ChangedGroup::own()
    else {
        return Ok(());
    };

    let message = format!(
        "the job's files would belong to your primary group `{primary}`, not to the current group `{current}`"
    );
    let inside = shell_line(["sg", current.as_str(), "-c", "COMMAND"]);
    let outside = shell_line(["sg", primary.as_str()]);
    Err(Failure::new(message).hint(format!(
        "write `{inside}` inside of the job, and submit it without `sg` or `newgrp`, or under `{outside}`"
    )))
}
