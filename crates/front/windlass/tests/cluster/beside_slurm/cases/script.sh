cat > given.sh <<'END'
#!/bin/sh
#SBATCH -J in-script --output="%x out.txt" # a comment
##SBATCH -J comment
#SBATCH -e err.txt
echo "$# $2 $SLURM_JOB_NAME $(umask) $(ulimit -n) $KEPT"; echo oh >&2
[ "$1" = again ] || "$0" again
test -f "$(readlink -f "$0")" && exit 3
END
(umask 027; ulimit -Sn 500; KEPT=yes sbatch -W -Q given.sh a 'b c' 2> /dev/null); echo "exit $?"
SBATCH_JOB_NAME=variable sbatch -W -Q given.sh again 2> /dev/null
SBATCH_JOB_NAME=variable sbatch -W -Q -J flag --open-mode=append given.sh again 2> /dev/null
ONE=1 TWO=2 batch --export=ONE,THREE=3 <<< 'echo $ONE-$TWO-$THREE'
ONE=1 batch --export=NONE <<< 'echo "[$ONE]"'
mkdir sub; sbatch -W -Q -D sub -o there.txt --wrap 'basename $PWD'
batch --input=/dev/null <<< cat
batch <<< 'kill -9 $$' | grep -vc 'exit 0'
printf '#!/bin/sh\n#PBS -N pbs\n#PBS -l walltime=00:10:00,mem=200mb\necho $SLURM_JOB_NAME $SLURM_MEM_PER_NODE; squeue -h -j $SLURM_JOB_ID -o %%l' | sbatch -W -Q -o pbs.txt
