# slurm.sh ROOT DIR COMMAND…: starts the Slurm that is unpacked in ROOT, with its files in DIR, and executes the command.
# Call it in namespaces of its own for the network and for processes: the daemons end with those.
set -eu
root=$1 dir=$2; shift 2
for libraries in "$root"/usr/lib/*-linux-gnu; do :; done
export LD_LIBRARY_PATH=$libraries:$libraries/slurm-wlm SLURM_CONF=$dir/slurm.conf PATH=$root/usr/bin:$root/usr/sbin:$PATH
ip link set lo up
# With 127.0.0.1 alone, getaddrinfo finds no address of IPv4.
ip addr add 127.0.0.2/8 dev lo
mkdir -p "$dir"/{state,n1,n2,db}
pushd "$dir" > /dev/null

host=$(hostname -s)
shared="AuthType=auth/munge
AuthInfo=socket=$dir/munge.sock
SlurmUser=root
PluginDir=$libraries/slurm-wlm"
cat > slurm.conf <<END
$shared
ClusterName=oracle
SlurmctldHost=$host(127.0.0.1)
StateSaveLocation=$dir/state
SlurmdSpoolDir=$dir/%n
SlurmctldPidFile=$dir/slurmctld.pid
SlurmdPidFile=$dir/%n.pid
MailProg=/bin/true
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU_Memory
DefMemPerCPU=100
SlurmdParameters=config_overrides
SchedulerParameters=batch_sched_delay=0,sched_interval=1,sched_min_interval=0,bf_interval=1
GresTypes=gpu
AccountingStorageType=accounting_storage/slurmdbd
AccountingStorageHost=127.0.0.1
AccountingStoragePass=$dir/munge.sock
NodeName=n1 NodeHostname=$host NodeAddr=127.0.0.1 Port=17001 CPUs=4 RealMemory=4096 Gres=gpu:2
NodeName=n2 NodeHostname=$host NodeAddr=127.0.0.1 Port=17002 CPUs=4 RealMemory=4096
PartitionName=main Nodes=ALL Default=YES State=UP
END
printf '%s\n' "$shared" DbdHost=localhost "PidFile=$dir/slurmdbd.pid" StorageType=accounting_storage/mysql \
    StorageHost=127.0.0.1 StorageUser=root > slurmdbd.conf
chmod 600 slurmdbd.conf
# It is never used, but slurmd has to load one.
echo CgroupPlugin=cgroup/v1 > cgroup.conf
printf 'NodeName=n1 Name=gpu File=/dev/%s\n' zero full > gres.conf

start() { "$@" >> daemons.log 2>&1 & }
await() {
    until "$@" > /dev/null 2>&1; do
        if [ $SECONDS -gt 120 ]; then tail -n 50 daemons.log >&2; exit 1; fi
        sleep 0.2
    done
}
both_are_idle() { [ "$(sinfo -h -t idle -o %D)" = 2 ]; }
mungekey --create --keyfile munge.key
start munged --foreground --force --socket munge.sock --key-file munge.key --pid-file munge.pid --seed-file munge.seed
start mariadbd --no-defaults --user=root --basedir="$root/usr" --datadir="$dir/db" --socket="$dir/db.sock" \
    --bind-address=127.0.0.1 --skip-grant-tables --innodb-flush-log-at-trx-commit=2
await test -S db.sock
start slurmdbd -D
await sacctmgr -n list cluster
start slurmctld -D
for node in n1 n2; do start slurmd -D -N $node -d "$root/usr/sbin/slurmstepd"; done
await both_are_idle
popd > /dev/null
"$@"
