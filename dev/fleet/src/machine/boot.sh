# The first process of a machine: mounts its file systems, and becomes its systemd.
set -eu
mount -t overlay overlay -o "lowerdir=$SYSTEM,upperdir=$DIR/upper,workdir=$DIR/work" "$DIR/root"
cd "$DIR/root"

# The settings of the kernel and its devices belong to the host, so they are read-only.
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup

mount -t tmpfs -o mode=755 tmpfs dev
for name in null zero full random urandom tty; do
    touch "dev/$name"
    mount --bind "/dev/$name" "dev/$name"
done
mkdir dev/pts
mount -t devpts -o newinstance,ptmxmode=666,mode=620,gid=5 devpts dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs tmpfs tmp

# A node tells boots and machines apart by these ids, which would be those of the host.
cat /proc/sys/kernel/random/uuid > run/boot-id
mount --bind run/boot-id proc/sys/kernel/random/boot_id
mkdir -p run/class/dmi/id
cp "$DIR/hardware-id" run/class/dmi/id/product_uuid
cp -a sys/class/net run/class/
mount --bind run/class sys/class

mkdir -p var/lib/windlass "./$SHARED"
mount -o loop,noinit_itable "$DIR/disk" var/lib/windlass
mount --bind "$SHARED" "./$SHARED"
touch etc/clock
mount --bind "$DIR/clock" etc/clock

pivot_root . mnt
umount --lazy /mnt
exec setpriv --bounding-set "$WITHHELD" env -i container=fleet /lib/systemd/systemd
