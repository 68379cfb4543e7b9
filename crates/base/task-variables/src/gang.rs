//! What a member of a gang is told about the others, also in the words of torchrun and Open MPI.

use crate::{Variable, owned};

/// The names of the nodes of all members, by rank.
pub const NODES: &str = "WINDLASS_GANG_NODES";
/// Where these are reached.
pub const HOSTS: &str = "WINDLASS_GANG_HOSTS";

/// The members for Open MPI 5, as `NAME:SLOTS,…`. Version 5.0 knows this variable, but reads only the next one.
pub const MEMBERS: &str = "PRTE_MCA_prte_default_dash_host";
/// The path of a file with what [`hostfile`] makes of them.
pub const HOSTFILE: &str = "PRTE_MCA_prte_default_hostfile";

/// The value of [`MEMBERS`] as a hostfile.
pub fn hostfile(members: &str) -> String {
    members.split(',').map(|member| member.replace(':', " slots=") + "\n").collect()
}

/// A member of a gang.
pub struct Member<'a> {
    /// Its rank.
    pub rank: u32,
    /// The names of the nodes of all members, by rank.
    pub nodes: &'a [&'a str],
    /// Where these are reached; at least one.
    pub hosts: &'a [&'a str],
    /// The port that the members meet at.
    pub port: u64,
}

impl Member<'_> {
    /// Its variables in the words of Windlass.
    pub fn variables(&self) -> Vec<Variable> {
        owned([
            (NODES, self.nodes.join(",").as_str()),
            ("WINDLASS_GANG_RANK", &self.rank.to_string()),
            ("WINDLASS_GANG_SIZE", &self.hosts.len().to_string()),
            (HOSTS, &self.hosts.join(",")),
            ("WINDLASS_GANG_PORT", &self.port.to_string()),
        ])
    }

    /// The variables for launchers such as `torchrun` and `mpirun`. Each member has `slots` CPUs, and its name for
    /// `windlass rsh` is `prefix` followed by its rank.
    pub fn for_launchers(&self, prefix: &str, slots: u64) -> Vec<Variable> {
        let rank = self.rank.to_string();
        let size = self.hosts.len().to_string();
        let first = self.hosts[0];
        let port = self.port.to_string();

        // By their addresses `mpirun` would take members that share a machine for one, and start all their
        // processes in the first.
        let member = |rank| match rank {
            0 => format!("localhost:{slots}"),
            _ => format!("{prefix}{rank}:{slots}"),
        };
        let members = (0..self.hosts.len()).map(member).collect::<Vec<_>>().join(",");

        owned([
            // For `torchrun`, which reads each of its flags from a variable.
            ("PET_NNODES", size.as_str()),
            ("PET_NODE_RANK", &rank),
            ("PET_MASTER_ADDR", first),
            ("PET_MASTER_PORT", &port),
            // For `torch.distributed` without it.
            ("MASTER_ADDR", first),
            ("MASTER_PORT", &port),
            ("RANK", &rank),
            ("WORLD_SIZE", &size),
            // For Open MPI 4. Its processes would be bound to the first cores, whatever else runs there.
            ("OMPI_MCA_orte_default_dash_host", &members),
            ("OMPI_MCA_plm_rsh_no_tree_spawn", "1"),
            ("OMPI_MCA_hwloc_base_binding_policy", "none"),
            // The same for Open MPI 5.
            (MEMBERS, &members),
            ("PRTE_MCA_plm_ssh_no_tree_spawn", "1"),
            ("PRTE_MCA_hwloc_default_binding_policy", "none"),
        ])
    }
}

/// The variables that let Open MPI 4 and 5 start their processes with `windlass rsh`, given those [`crate::to_call_node`].
/// The task may have a `PATH` of its own, so it has the whole path, unless Open MPI would split that.
pub fn remote_shell(to_call_node: &[Variable]) -> Option<[Variable; 2]> {
    let (_, path) = to_call_node.iter().find(|(name, _)| name == "PATH")?;
    let directory = path.rsplit(':').next().filter(|directory| !directory.contains(' '));
    let program =
        directory.map_or("windlass".to_owned(), |directory| format!("{directory}/windlass"));
    Some(
        ["OMPI_MCA_plm_rsh_agent", "PRTE_MCA_plm_ssh_agent"]
            .map(|name| (name.to_owned(), format!("{program} rsh"))),
    )
}
