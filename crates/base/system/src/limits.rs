//! The soft limits of this process, also as a text that another one can adopt: `STACK=8388608 CORE=unlimited`.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The resources, by their names in `setrlimit(2)`.
pub const ALL: [(&str, Resource); 10] = [
    ("AS", Resource::As),
    ("CORE", Resource::Core),
    ("CPU", Resource::Cpu),
    ("DATA", Resource::Data),
    ("FSIZE", Resource::Fsize),
    ("MEMLOCK", Resource::Memlock),
    ("NOFILE", Resource::Nofile),
    ("NPROC", Resource::Nproc),
    ("RSS", Resource::Rss),
    ("STACK", Resource::Stack),
];

/// How many files this process may have open.
pub fn open_files() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// Those whose names are wanted.
pub fn own(is_wanted: impl Fn(&str) -> bool) -> String {
    let one = |(name, resource): (&str, Resource)| match getrlimit(resource).current {
        Some(limit) => format!("{name}={limit}"),
        None => format!("{name}=unlimited"),
    };
    ALL.into_iter().filter(|(name, _)| is_wanted(name)).map(one).collect::<Vec<_>>().join(" ")
}

/// Sets them, as far as the hard limits allow.
pub fn adopt(limits: &str) {
    for (name, limit) in limits.split(' ').filter_map(|one| one.split_once('=')) {
        let Some((_, resource)) = ALL.into_iter().find(|(own, _)| *own == name) else { continue };
        let maximum = getrlimit(resource).maximum;
        let current = limit.parse().ok().into_iter().chain(maximum).min();
        let _ = setrlimit(resource, Rlimit { current, maximum });
    }
}
