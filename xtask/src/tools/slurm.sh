# Unpacks Slurm, MUNGE and MariaDB into the current directory, with those of their libraries that this machine lacks.
set -eu
wanted="slurmctld slurmd slurm-client slurmdbd slurm-wlm-basic-plugins munge mariadb-server-core"
missing=$(apt-get install --simulate --no-install-recommends $wanted | awk '/^Inst/ && $3 !~ /^\[/ { print $2 }')
apt-get download --quiet=2 $wanted $missing mariadb-server
for package in *.deb; do dpkg-deb --extract "$package" . && rm "$package"; done
rm -f usr/lib/*/slurm-wlm/mpi_pmix*
# Each of these looks at its own name.
for name in slurmctld slurmd slurmstepd; do ln -sf $name-wlm usr/sbin/$name; done
