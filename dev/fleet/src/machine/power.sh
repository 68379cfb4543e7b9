# Keeps a machine running through its reboots, until it is switched off. `$1` is the script that boots it.
readonly REBOOT=129

ip link set "$NAME" up
status=$REBOOT
while [ "$status" = "$REBOOT" ]; do
    mkdir "$CGROUP"
    # The namespace of cgroups begins where its process is, so that has to move first.
    nsenter --net="/run/netns/$NAME" unshare --pid --fork --kill-child --uts --ipc --mount --propagation private \
        bash -c 'echo 0 > "$CGROUP/cgroup.procs" && exec unshare --cgroup bash -c "$0"' "$1"
    status=$?
    until find "$CGROUP" -depth -type d -exec rmdir {} +; do sleep 0.1; done
done
ip link set "$NAME" down
rm "$DIR/is-on"
