# Installs the Debian release `$1` into the current directory, with systemd and a few tools for trials by hand.
set -eu
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' | head -n 1)
# What an interrupted run has left.
find . -xdev -mindepth 1 -delete
# The mounts of debootstrap must not outlive it.
unshare --mount debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus,iproute2,procps "$1" . "$mirror" > /dev/null
rm var/cache/apt/archives/*.deb var/lib/apt/lists/*_*
