//! The local user, as the owner of jobs and the author of changes, and the namespace that a task calls from.

/// The name of the local user. It is not verified: the token alone grants access.
pub(crate) fn name() -> String {
    known_name().unwrap_or_else(|| users::User::own().name)
}

/// That name, if it is known without asking a directory, which may be slow.
pub(crate) fn known_name() -> Option<String> {
    let named = |variable| std::env::var(variable).ok().filter(|user| !user.is_empty());
    let in_files = || users::Key::own().in_files().map(|user| user.name);
    named("USER").or_else(|| named("LOGNAME")).or_else(in_files)
}

/// The local user as the author of a change.
pub(crate) fn actor() -> String {
    format!("user:{}", name())
}

/// The namespace of the run whose task calls this command with its token.
pub(crate) fn namespace_of_task() -> Option<String> {
    node::namespace_of_task(&std::env::var(task_variables::TOKEN).ok()?)
}

/// The job, lock or secret that a name in a flag means.
pub(crate) fn full_name(name: &str) -> String {
    model::JobId::read_in(&namespace_of_task().unwrap_or_default(), name)
}
