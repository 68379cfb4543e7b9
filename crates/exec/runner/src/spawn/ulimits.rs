//! Resource limits as a child sets them: without the C library.

use model::{Ulimit, UlimitResource};

/// A resource limit in the form that the kernel takes.
#[derive(Clone, Copy, Debug)]
pub(super) struct RawUlimit {
    pub(super) resource: UlimitResource,
    /// The kernel's number of the resource.
    pub(super) number: usize,
    pub(super) limit: libc::rlimit64,
}

impl RawUlimit {
    pub(super) fn ulimit(&self) -> Ulimit {
        Ulimit { resource: self.resource, soft: self.limit.rlim_cur, hard: self.limit.rlim_max }
    }
}

impl From<&Ulimit> for RawUlimit {
    fn from(ulimit: &Ulimit) -> Self {
        // Both sides use the highest number for "unlimited".
        let limit = libc::rlimit64 { rlim_cur: ulimit.soft, rlim_max: ulimit.hard };
        RawUlimit { resource: ulimit.resource, number: number(ulimit.resource), limit }
    }
}

/// The kernel's number of a resource.
pub fn number(resource: UlimitResource) -> usize {
    let number = match resource {
        UlimitResource::As => libc::RLIMIT_AS,
        UlimitResource::Core => libc::RLIMIT_CORE,
        UlimitResource::Cpu => libc::RLIMIT_CPU,
        UlimitResource::Data => libc::RLIMIT_DATA,
        UlimitResource::Fsize => libc::RLIMIT_FSIZE,
        UlimitResource::Memlock => libc::RLIMIT_MEMLOCK,
        UlimitResource::Msgqueue => libc::RLIMIT_MSGQUEUE,
        UlimitResource::Nofile => libc::RLIMIT_NOFILE,
        UlimitResource::Nproc => libc::RLIMIT_NPROC,
        UlimitResource::Rss => libc::RLIMIT_RSS,
        UlimitResource::Rtprio => libc::RLIMIT_RTPRIO,
        UlimitResource::Rttime => libc::RLIMIT_RTTIME,
        UlimitResource::Sigpending => libc::RLIMIT_SIGPENDING,
        UlimitResource::Stack => libc::RLIMIT_STACK,
    };
    number as usize
}
