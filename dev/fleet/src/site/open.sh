# The first process of a site. It holds the namespaces, and all machines end with it.
set -eu
mkdir -p /run/netns
mount -t tmpfs tmpfs /run/netns
ip link add switch up type bridge
ip address add "$GATEWAY/24" dev switch
mkdir "$CGROUP"
echo 0 > "$CGROUP/cgroup.procs"
echo open
if [ "$LIFETIME" = Kept ]; then
    sleep infinity &
    wait
else
    # The pipe closes when the program ends, even if it is killed.
    read -r _
fi
