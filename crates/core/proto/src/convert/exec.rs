//! Makes the messages with the output of a command.

use crate::job::{ExecOutput, exec_output};

impl From<exec_output::Kind> for ExecOutput {
    fn from(kind: exec_output::Kind) -> ExecOutput {
        ExecOutput { kind: Some(kind), has_no_process: false }
    }
}
