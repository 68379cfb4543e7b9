# run.sh CASE: runs a case in the current, empty directory, and prints its output and the files `*.txt` that it has left.
# Ids, times and the directory differ from run to run, so cases print words in their place.

# Submits a job and sets $id.
submit() { id=$(sbatch --parsable "$@"); }
# Waits until the job $id is in this state.
until_state() { until [ "$(sacct -nPX -j "$id" -o state | cut -d' ' -f1 | sort -u)" = "$1" ]; do sleep 0.1; done; }
until_file() { until [ -s "$1" ]; do sleep 0.1; done; }
until_empty() { while squeue -h | grep -q .; do sleep 0.1; done; }
plain() { sed -E "s|$PWD|DIR|g; s/[0-9-]{10}T[0-9:]{8}/TIME/g; s/(JOB |job |JobId=|^ *)${id:-none}([^0-9]|$)/\1ID\2/"; }
# Runs standard input as a batch script with these flags, and prints its output and exit code.
batch() { { echo '#!/bin/bash'; cat; } > job.sh; sbatch -W -Q -o job.out "$@" job.sh; echo "exit $?"; plain < job.out; rm job.out; }
# All variables, one on each line, but for Bash's own and those that the reference names in $UNSET.
environment() { env -0 | tr '\n\0' ' \n' | grep -vE "^(_|SHLVL|$UNSET)=" | sort; }
# How they differ from those of the submitting shell. Some have values of their own on each side.
# Slurm leaves out those that tell a job without GPUs of none.
variables() {
    environment | grep -vxE 'CUDA_VISIBLE_DEVICES=|NVIDIA_VISIBLE_DEVICES=void|ROCR_VISIBLE_DEVICES=-1' |
        comm -3 - submitted.env | sed 's/^\t/lost: /' | sed -E "s|$PWD|DIR|; \
        s/^(SLURM_(JOB_?ID|ARRAY_JOB_ID|TASK_PID|CLUSTER_NAME|JOB_USER|JOB_[UG]ID|SUBMIT_HOST|[A-Z_]*NODELIST|LAUNCH_NODE_IPADDR|SRUN_COMM_HOST)|SLURMD_NODENAME|HOSTNAME|TMPDIR)=.+/\1/" | sort
}
export -f environment variables

unset TMPDIR HOSTNAME ENVIRONMENT
export USER=$(id -un) LOGNAME=$(id -un) SHELL=/bin/bash LANG=C.UTF-8
environment > submitted.env

umask 022
ulimit -Sn 900
. "$1" 2>&1
until_empty
find . -name '*.txt' | sort | while read -r file; do echo "== $file"; cat "$file"; done
