# Runs `$1` as the first process of a site, and cleans up after it, however it has ended.
unshare --pid --fork --mount-proc --net bash -c "$1"

# A cgroup remains busy until its last process is completely gone.
for cgroup in $ALL_CGROUPS; do
    until [ ! -e "$cgroup" ] || find "$cgroup" -depth -type d -exec rmdir {} +; do sleep 0.1; done
done
rm -rf --one-file-system "$DIR"
