#!/bin/busybox sh
# The first process of a machine with Linux 6.1 and only cgroup v2. It moves a counter between two nodes.
export PATH=/bin NO_COLOR=1 WINDLASS_NODE=127.0.0.1:7400
/bin/busybox mkdir -p /proc /sys /dev /tmp /run
/bin/busybox --install -s /bin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mount -t tmpfs tmpfs /tmp
mount -t tmpfs tmpfs /run
mount -t cgroup2 cgroup2 /sys/fs/cgroup
for module in /modules/*; do insmod "$module"; done
ip link set lo up
cd /tmp || exit

fail() { echo "FAILED: $1"; windlass status 1; windlass logs 1; cat ./*.log; poweroff -f; }
# start NAME WORDS...: starts a node.
start() {
    name=$1; shift
    windlass "$@" --name "$name" --criu /criu/bin/criu --ready-file "$name.ready" 2> "$name.log" > /dev/null &
    until [ -e "$name.ready" ]; do kill -0 $! || fail "$name has not started"; usleep 200000; done
}
# counts ATTEMPT: waits until it has printed something.
counts() {
    for _ in $(seq 100); do
        [ -n "$(windlass logs --raw "1/main#$1" 2> /dev/null)" ] && return
        usleep 300000
    done
    fail "attempt $1 does not count"
}

start a up --peer 127.0.0.1:7401
windlass run -d --checkpoint criu --losses-max 0 -- \
    sh -c 'until [ -e /tmp/stop ]; do n=$((n + 1)); echo $n; usleep 300000; done' || fail 'it was refused'
counts 1
start b join 127.0.0.1:7401 --token "$(windlass cluster token --roles worker)" --api 127.0.0.1:7402 --data-dir b
until [ "$(windlass node ls | grep -c ready)" = 2 ]; do usleep 300000; done
attempt=1
for to in b a b a b a b a b a; do
    windlass move 1 --to $to || fail "it was not moved to $to"
    attempt=$((attempt + 1))
    counts $attempt
done
touch stop
windlass wait 1 || fail 'it has not succeeded'
for attempt in $(seq 11); do windlass logs --raw "1/main#$attempt" 2>&1; done > printed
seq "$(wc -l < printed)" | cmp - printed || fail "it has printed $(cat printed)"
echo 'every number was printed once'
poweroff -f
