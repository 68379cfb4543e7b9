//! The local user, as the owner of jobs and the author of changes.

/// The name of the local user. It is not verified: the token alone grants access.
pub(crate) fn name() -> String {
    let named = |variable| std::env::var(variable).ok().filter(|user| !user.is_empty());
    named("USER").or_else(|| named("LOGNAME")).unwrap_or_else(|| users::User::own().name)
}

/// The local user as the author of a change.
pub(crate) fn actor() -> String {
    format!("user:{}", name())
}
