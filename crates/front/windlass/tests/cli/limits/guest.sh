#!/bin/busybox sh
# The first process of a machine with only cgroup v2. Each check that does not hold prints FAILED.
export PATH=/bin NO_COLOR=1 WINDLASS_NODE=127.0.0.1:7400
/bin/busybox mkdir -p /proc /sys /dev /tmp
/bin/busybox --install -s /bin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mount -t tmpfs tmpfs /tmp
cgroups=/sys/fs/cgroup
mount -t cgroup2 cgroup2 $cgroups
echo '+memory +cpu +pids +io' > $cgroups/cgroup.subtree_control
insmod /loop.ko*
ip link set lo up
hostname vm
cd /tmp || exit

# says TEXT COMMAND...: the output of the command has to contain TEXT.
says() {
    text=$1; shift
    output=$("$@" 2>&1)
    case $output in *"$text"*) echo "ok: $text" ;; *) echo "FAILED: $text, but: $output" ;; esac
}
# up CGROUP: starts a node there.
up() {
    rm -f ready
    mkdir -p "$cgroups/$1"
    sh -c "echo 0 > $cgroups/$1/cgroup.procs; exec windlass up --cpus 4 --ready-file ready" 2> node.log &
    node=$!
    until [ -e ready ] || ! kill -0 $node; do usleep 20000; done
}
down() { windlass down 2> /dev/null; wait $node; while pidof windlass task-guard > /dev/null; do usleep 20000; done; }
eat() { echo "exec dd if=/dev/zero of=/dev/null bs=$1M count=1"; }
own='$(cut -d: -f3 /proc/self/cgroup)'

up own
says 'memory, cpu, pids, io' windlass node status
says 'failed: out of memory (limit 16 MiB)' windlass run --memory-max 16M -- sh -c "$(eat 64)"
says 'failed: signal 9' windlass run --memory-max 16M -- sh -c 'kill -9 $$'
says '1+0 records out' windlass run -- sh -c "$(eat 64)"
says 'memory 6' sh -c "windlass status last/main | tr -s ' '"
says "failed: killed by the machine's memory shortage" windlass run --memory 0 --memory-max 2G -- sh -c \
    'echo 1000 > /proc/self/oom_score_adj; exec tail /dev/zero'
says 'at its limit of 5 processes' windlass run --pids-max 5 -- sh -c 'while :; do sleep 1 & done'
says '20000 100000 20' windlass run --cpus-max 0.2 -- sh -c "cd $cgroups$own && echo \$(cat cpu.max cpu.weight)"
says 'max 100000 300 max' windlass run --cpus 3 -- sh -c "cd $cgroups$own && echo \$(cat cpu.max cpu.weight memory.max)"
truncate -s 8M disk && losetup /dev/loop0 disk
says 'slow' windlass run --io-max /dev/loop0:wbps=512K -- sh -c \
    'begun=$(date +%s); dd if=/dev/zero of=/dev/loop0 bs=64K count=24 oflag=direct; [ $(($(date +%s) - begun)) -ge 2 ] && echo sl""ow'
says '1.5 MiB written' windlass status last/main

# Daemon and supervisor are killed, and the next ones start where systemd would put them.
kill -9 $(pidof windlass task-guard)
wait $node
up own/windlass-daemon
says 'out of memory (limit 16 MiB)' windlass run --memory-max 16M -- sh -c "$(eat 64)"
down
says 'none left' sh -c "[ -z \"\$(find $cgroups/own -mindepth 1 -type d)\" ] && echo none left"

mkdir $cgroups/shared
sh -c "echo 0 > $cgroups/shared/cgroup.procs; exec sleep 600" &
up shared
says 'memory, pids; not cpu, io: it shares the cgroup' windlass node status
down
up old.service
says 'lacks `DelegateSubgroup=windlass-daemon`' windlass node status

echo 'all checks were made'
poweroff -f
