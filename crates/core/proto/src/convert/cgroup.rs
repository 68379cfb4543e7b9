//! Conversions of limits, of what an attempt has used, and of the load of a machine.

use model::{Controllers, IoLimit, Limits, Load, OnOom, Oom, Usage};

use crate::job;

impl job::Enforcement {
    /// The limits that hold for tasks without an image, and for those with one. Older nodes report only the first.
    pub fn controllers(&self) -> [Controllers; 2] {
        let of_engine = self.engine.as_ref().map_or(self.controllers, |engine| engine.controllers);
        [self.controllers, of_engine].map(Controllers::from_bits)
    }
}

impl From<&Limits> for job::Limits {
    fn from(limits: &Limits) -> Self {
        let io = |limit: &IoLimit| {
            let [rbps, wbps, riops, wiops] = limit.rates;
            job::IoLimit { device: limit.device.clone(), rbps, wbps, riops, wiops }
        };
        let on_oom = |OnOom { factor_milli, max_bytes }| job::OnOom { factor_milli, max_bytes };
        job::Limits {
            memory_bytes: limits.memory_bytes,
            cpu_milli: limits.cpu_milli,
            pids: limits.pids,
            io: limits.io.iter().map(io).collect(),
            is_required: limits.is_required,
            on_oom: limits.on_oom.map(on_oom),
        }
    }
}

impl From<&job::Limits> for Limits {
    fn from(limits: &job::Limits) -> Self {
        let io = |limit: &job::IoLimit| IoLimit {
            device: limit.device.clone(),
            rates: [limit.rbps, limit.wbps, limit.riops, limit.wiops],
        };
        let on_oom = |job::OnOom { factor_milli, max_bytes }| OnOom { factor_milli, max_bytes };
        Limits {
            memory_bytes: limits.memory_bytes,
            cpu_milli: limits.cpu_milli,
            pids: limits.pids,
            io: limits.io.iter().map(io).collect(),
            is_required: limits.is_required,
            on_oom: limits.on_oom.map(on_oom),
        }
    }
}

impl From<&Usage> for job::Usage {
    fn from(usage: &Usage) -> Self {
        job::Usage {
            memory_peak_bytes: usage.memory_peak_bytes,
            memory_limit_bytes: usage.memory_limit_bytes,
            read_bytes: usage.read_bytes,
            written_bytes: usage.written_bytes,
            oom: match usage.oom {
                None => job::usage::Oom::None,
                Some(Oom::Limit) => job::usage::Oom::Limit,
                Some(Oom::Machine) => job::usage::Oom::Machine,
            } as i32,
            pids_limit_reached: usage.pids_limit_reached,
            unenforced: usage.unenforced.bits(),
            exit_after_request_ms: usage.exit_after_request_ms,
        }
    }
}

impl From<job::Usage> for Usage {
    fn from(usage: job::Usage) -> Self {
        Usage {
            memory_peak_bytes: usage.memory_peak_bytes,
            memory_limit_bytes: usage.memory_limit_bytes,
            read_bytes: usage.read_bytes,
            written_bytes: usage.written_bytes,
            oom: match usage.oom() {
                job::usage::Oom::None => None,
                job::usage::Oom::Limit => Some(Oom::Limit),
                job::usage::Oom::Machine => Some(Oom::Machine),
            },
            pids_limit_reached: usage.pids_limit_reached,
            unenforced: Controllers::from_bits(usage.unenforced),
            exit_after_request_ms: usage.exit_after_request_ms,
        }
    }
}

impl From<Load> for job::Load {
    fn from(load: Load) -> Self {
        let Load {
            busy_cpu_milli,
            idle_cpu_milli,
            free_memory_bytes,
            free_disk_bytes,
            disk_bytes,
            tmp_bytes,
        } = load;
        job::Load {
            busy_cpu_milli,
            idle_cpu_milli,
            free_memory_bytes,
            free_disk_bytes,
            disk_bytes,
            tmp_bytes,
        }
    }
}

impl From<job::Load> for Load {
    fn from(load: job::Load) -> Self {
        let job::Load {
            busy_cpu_milli,
            idle_cpu_milli,
            free_memory_bytes,
            free_disk_bytes,
            disk_bytes,
            tmp_bytes,
        } = load;
        Load {
            busy_cpu_milli,
            idle_cpu_milli,
            free_memory_bytes,
            free_disk_bytes,
            disk_bytes,
            tmp_bytes,
        }
    }
}
