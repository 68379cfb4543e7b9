//! The commands that are advised for several problems.

/// Starts a node.
pub const START: &str = "systemctl start windlass";
/// Restarts a node.
pub const RESTART: &str = "systemctl restart windlass";
/// Gives a control node a new journal, which the leader fills.
pub const RENEW_JOURNAL: &str = "systemctl stop windlass && mv DATA_DIR/journal DATA_DIR/journal-$(date +%s) && systemctl start windlass";
/// Keeps the clock of a machine right.
pub const SET_CLOCK: &str = "timedatectl set-ntp true";
/// Shows the end of a node's log.
pub const SHOW_LOG: &str = "journalctl --unit windlass --lines 50";
/// Shows the free space of a data disk.
pub const SHOW_SPACE: &str = "df -h DATA_DIR";
/// Shows the free inodes of a data disk.
pub const SHOW_INODES: &str = "df -i DATA_DIR";
/// Shows the mounts of a machine, without touching any.
pub const SHOW_MOUNTS: &str = "cat /proc/mounts";
/// Shows the services of the container engines.
pub const SHOW_ENGINE: &str = "systemctl status docker containerd podman.socket";
/// Shows the control nodes.
pub const SHOW_CLUSTER: &str = "windlass cluster status";
/// Reboots a machine.
pub const REBOOT: &str = "systemctl reboot";
