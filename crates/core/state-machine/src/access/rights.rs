//! What follows from the rules for one person.

use std::collections::BTreeSet;

use model::{JobId, JobSpec, Narrowing, Role, SubjectKind};
use proto::job::AccessRule;
use proto::record::Person;

use super::{actor, has_jobs};

/// What all rules that name somebody allow her together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rights {
    /// The highest of their roles.
    pub role: Role,
    /// The owner of her runs.
    pub owner: String,
    /// The user that they run as. Without one she can start only the jobs that she is given.
    pub run_as: Option<String>,
    /// Whether she may run commands inside of tasks.
    pub allow_exec: bool,
    /// What she may not do although her role allows it.
    pub narrowing: Narrowing,
    /// The subjects of the rules.
    pub rules: Vec<String>,
}

/// Why somebody has no rights. The text follows her name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unadmitted {
    /// No rule names her.
    #[error("is admitted by no rule")]
    NoRule,
    /// The rule with this subject keeps her out.
    #[error("is denied by the rule for `{0}`")]
    Denied(String),
    /// Her account is gone.
    #[error("is no longer in the directory of users")]
    Left,
    /// Her provider for single sign-on has been removed or replaced.
    #[error("is known to a provider that is no longer used")]
    OtherProvider,
}

impl Rights {
    /// What these rules would give her.
    pub fn by<'a>(
        rules: impl Iterator<Item = &'a AccessRule>,
        person: &Person,
    ) -> Result<Rights, Unadmitted> {
        of(rules, person)
    }

    /// Whether she could register this job now.
    pub fn may_author(&self, job: &JobSpec) -> bool {
        let is_own =
            job.owner == self.owner && job.used_secrets().all(|secret| secret.owner == self.owner);
        self.may_run_as(&job.run_as) && (is_own || self.role >= Role::Operator)
    }

    /// Whether she may run her own commands as this user.
    pub fn may_run_as(&self, user: &str) -> bool {
        self.role >= Role::Submitter
            && !self.narrowing.is_only_jobs
            && self.run_as.as_deref() == Some(user)
    }
}

/// Whether a subject means this person. Groups never mean root or a system user, who are in many by accident.
pub fn is_named_by(person: &Person, subject: &str) -> bool {
    let Some((kind, name)) = SubjectKind::split(subject) else { return false };
    kind.is_oidc() != person.issuer.is_empty()
        && match kind {
            SubjectKind::User => person.name == name,
            SubjectKind::OidcUser => {
                let subject = person.aliases.first();
                let mail = person.aliases.get(1);
                subject.is_some_and(|own| own == name)
                    || mail.is_some_and(|own| own.eq_ignore_ascii_case(name))
            }
            SubjectKind::Group | SubjectKind::OidcGroup => {
                !person.is_system
                    && person.groups.binary_search_by(|group| group.as_str().cmp(name)).is_ok()
            }
            SubjectKind::Node => false,
        }
}

/// Whether a subject has the name under which a person with single sign-on is shown. She may have chosen that name
/// herself, so it is enough to deny her, but never to allow her.
pub fn is_shown_as(person: &Person, subject: &str) -> bool {
    let Some((SubjectKind::OidcUser, name)) = SubjectKind::split(subject) else { return false };
    let is_same_address = name.contains('@') && person.name.eq_ignore_ascii_case(name);
    !person.issuer.is_empty() && (person.name == name || is_same_address)
}

pub(super) fn of<'a>(
    all: impl Iterator<Item = &'a AccessRule>,
    person: &Person,
) -> Result<Rights, Unadmitted> {
    let is_unix = person.issuer.is_empty();
    if is_unix && person.user.is_empty() {
        return Err(Unadmitted::Left);
    }
    let rules = matching_rules(all, person)?;
    if rules.is_empty() {
        return Err(Unadmitted::NoRule);
    }

    // The general rules are those that are not limited to certain jobs.
    let general = || rules.iter().filter(|rule| !has_jobs(rule));
    let role = match general().map(|rule| role_of(rule)).max() {
        Some(role) if is_unix => role.min(Role::Submitter),
        Some(role) => role,
        None => Role::Submitter,
    };

    let user_rule = rules.iter().find(|rule| is_unix || rule.maps_user || !rule.run_as.is_empty());
    let (run_as, default_owner) = match user_rule {
        Some(rule) if !rule.run_as.is_empty() => (Some(rule.run_as.clone()), actor(person)),
        Some(_) if !person.user.is_empty() => (Some(person.user.clone()), person.owner.clone()),
        _ => (None, actor(person)),
    };
    let owner_rule = rules.iter().find(|rule| !rule.owner.is_empty());

    let narrowings = rules.iter().filter_map(|rule| rule.narrowing.as_ref());
    let jobs: BTreeSet<JobId> = narrowings
        .flat_map(|narrowing| &narrowing.jobs)
        .filter_map(|job| job.parse().ok())
        .collect();
    let narrowing = Narrowing {
        jobs: Vec::from_iter(jobs),
        is_only_jobs: general().next().is_none(),
        is_own_details: general()
            .all(|rule| rule.narrowing.as_ref().is_some_and(|narrowing| narrowing.is_own_details)),
        person: person.id.clone(),
    };

    Ok(Rights {
        role,
        owner: owner_rule.map_or(default_owner, |rule| rule.owner.clone()),
        run_as,
        allow_exec: general().any(|rule| rule.allow_exec),
        narrowing,
        rules: rules.iter().map(|rule| rule.subject.clone()).collect(),
    })
}

/// The rules that apply to a person, in order of precedence. Fails if a rule denies access to the person, or to
/// the Unix user that the person is mapped to.
fn matching_rules<'a>(
    all: impl Iterator<Item = &'a AccessRule>,
    person: &Person,
) -> Result<Vec<&'a AccessRule>, Unadmitted> {
    let mut rules = Vec::new();
    let mut user_denial = None;
    for rule in all {
        let applies = match rule.id.as_str() {
            "" => is_named_by(person, &rule.subject),
            id => id == person.id,
        };
        let denies_name =
            rule.is_denied && rule.denies_shown_name && is_shown_as(person, &rule.subject);
        if applies || denies_name {
            rules.push(rule);
        } else if rule.is_denied && rule.subject.strip_prefix("user:") == Some(&person.user) {
            user_denial.get_or_insert(rule);
        }
    }

    if let Some(denial) = rules.iter().find(|rule| rule.is_denied) {
        return Err(Unadmitted::Denied(denial.subject.clone()));
    }
    if let Some(denial) = user_denial
        && rules.iter().any(|rule| rule.maps_user)
    {
        return Err(Unadmitted::Denied(denial.subject.clone()));
    }

    // A rule for the person precedes one for a group. Then general rules come first, and then higher roles.
    rules
        .sort_by_key(|rule| (is_for_group(rule), has_jobs(rule), std::cmp::Reverse(role_of(rule))));
    Ok(rules)
}

fn role_of(rule: &AccessRule) -> Role {
    rule.role.parse().unwrap_or(Role::Viewer)
}

fn is_for_group(rule: &AccessRule) -> bool {
    matches!(
        SubjectKind::split(&rule.subject),
        Some((SubjectKind::Group | SubjectKind::OidcGroup, _))
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(subject: &str, role: &str) -> AccessRule {
        AccessRule {
            subject: subject.into(),
            role: role.into(),
            is_denied: role.is_empty(),
            ..AccessRule::default()
        }
    }

    fn narrowed(subject: &str, jobs: &[&str]) -> AccessRule {
        let (is_only_jobs, jobs) =
            (!jobs.is_empty(), jobs.iter().map(|job| (*job).to_owned()).collect());
        let narrowing = proto::job::Narrowing {
            jobs,
            is_only_jobs,
            is_own_details: true,
            ..Default::default()
        };
        AccessRule { narrowing: Some(narrowing), ..rule(subject, "submitter") }
    }

    fn ann() -> Person {
        let name = || "ann".to_owned();
        Person {
            id: "user:ann".into(),
            name: name(),
            user: name(),
            owner: name(),
            groups: vec!["lab".into()],
            ..Person::default()
        }
    }

    fn signed_on() -> Person {
        Person {
            id: "oidc:1".into(),
            issuer: "https://id".into(),
            aliases: vec!["u7".into(), "Ann@Example.org".into()],
            ..ann()
        }
    }

    #[test]
    fn a_rule_names_only_people_of_its_own_kind() {
        for (subject, unix, oidc) in [
            ("user:ann", true, false),
            ("group:lab", true, false),
            ("group:ann", false, false),
            ("oidc-group:lab", false, true),
            ("oidc-user:u7", false, true),
            ("oidc-user:U7", false, false),
            ("oidc-user:ann@example.org", false, true),
            // She may have chosen that name herself.
            ("oidc-user:ann", false, false),
            ("node:ann", false, false),
        ] {
            let admits = |person| of([rule(subject, "viewer")].iter(), &person).is_ok();
            assert_eq!((admits(ann()), admits(signed_on())), (unix, oidc), "{subject}");
        }
    }

    #[test]
    fn a_system_user_is_admitted_only_by_name_and_no_unix_user_above_submitter() {
        let system = Person { is_system: true, ..ann() };
        assert_eq!(of([rule("group:lab", "submitter")].iter(), &system), Err(Unadmitted::NoRule));
        assert_eq!(of([rule("user:ann", "admin")].iter(), &system).unwrap().role, Role::Submitter);
    }

    #[test]
    fn a_denial_wins() {
        let rules = [rule("user:ann", "submitter"), rule("group:lab", "")];
        assert_eq!(of(rules.iter(), &ann()), Err(Unadmitted::Denied("group:lab".into())));
        assert_eq!(
            of(rules[..1].iter(), &Person { user: String::new(), ..ann() }),
            Err(Unadmitted::Left)
        );
    }

    #[test]
    fn an_unverified_name_denies_but_never_allows() {
        let subject = "oidc-user:ann@example.org";
        let unverified =
            Person { name: "Ann@example.org".into(), aliases: vec!["u8".into()], ..signed_on() };
        assert_eq!(of([rule(subject, "viewer")].iter(), &unverified), Err(Unadmitted::NoRule));

        // A denial of an earlier version replays as it did.
        let mut rules = [rule(subject, ""), rule("oidc-group:lab", "operator")];
        assert!(of(rules.iter(), &unverified).is_ok());

        rules[0].denies_shown_name = true;
        for person in [&unverified, &signed_on()] {
            assert_eq!(of(rules.iter(), person), Err(Unadmitted::Denied(subject.into())));
        }
        assert!(of(rules.iter(), &Person { name: "bob@example.org".into(), ..unverified }).is_ok());
    }

    #[test]
    fn a_rule_for_jobs_raises_no_role() {
        let restart = narrowed("user:ann", &["restart"]);
        let alone = of([&restart].into_iter(), &ann()).unwrap();
        assert!(alone.narrowing.is_only_jobs && !alone.may_run_as("ann"));
        let both = of([&restart, &rule("group:lab", "viewer")].into_iter(), &ann()).unwrap();
        assert_eq!(
            (both.role, both.narrowing.hides_any(), both.narrowing.jobs.len()),
            (Role::Viewer, false, 1)
        );
        let own = of([&restart, &narrowed("group:lab", &[])].into_iter(), &ann()).unwrap();
        assert!(own.narrowing.is_own_details && own.may_run_as("ann"));
    }

    #[test]
    fn with_single_sign_on_only_a_mapping_makes_her_the_unix_user() {
        let with = |rule: AccessRule, person| {
            let Rights { owner, run_as, .. } = of([rule].iter(), &person).unwrap();
            (owner, run_as.unwrap_or_default())
        };
        let lab = || rule("oidc-group:lab", "submitter");
        assert_eq!(with(lab(), signed_on()), ("oidc:ann".into(), String::new()));
        assert_eq!(
            with(AccessRule { run_as: "ci".into(), ..lab() }, signed_on()),
            ("oidc:ann".into(), "ci".into())
        );
        let maps = || AccessRule { maps_user: true, ..lab() };
        assert_eq!(with(maps(), signed_on()), ("ann".into(), "ann".into()));
        assert!(of([maps(), rule("user:ann", "")].iter(), &signed_on()).is_err());
        assert!(of([lab(), rule("user:ann", "")].iter(), &signed_on()).is_ok());
        assert_eq!(
            with(maps(), Person { user: String::new(), ..signed_on() }),
            ("oidc:ann".into(), String::new())
        );
    }
}
