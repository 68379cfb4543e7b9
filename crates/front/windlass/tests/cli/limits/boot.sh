#!/bin/sh
# Usage: boot.sh KERNEL_DIR PROGRAM INIT
# Boots a machine in which INIT is the first process, and prints its console.
# Its files are made in the current directory.
set -eu
kernel=$1 program=$2 init=$3

mkdir -p root/bin root/etc
cp /bin/busybox root/bin/
strip -o root/bin/windlass "$program"
for library in $(ldd "$program" /bin/busybox 2> /dev/null | grep -o '[[:space:]]/[^ :]*'); do
    install -D "$library" "root$library"
done
cp "$(find "$kernel/" -name 'loop.ko*')" root/
echo 'root:x:0:0::/:/bin/sh' > root/etc/passwd
install "$init" root/init
(cd root && find . | busybox cpio -o -H newc 2> /dev/null) > initramfs

# Its clock counts instructions, so that nothing in it times out because the host is busy.
# The limit only ends a machine that hangs: beside other tests, two minutes of emulation can take ten.
exec timeout 1800 qemu-system-x86_64 -accel tcg -cpu max -smp 1 -m 1024 -nographic -no-reboot -nic none \
    -icount shift=1,sleep=off -rtc clock=vm \
    -kernel "$kernel"/boot/vmlinuz-* -initrd initramfs -append 'console=ttyS0 quiet loglevel=0 panic=-1'
