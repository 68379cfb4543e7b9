batch -w n1 -n4 --mem=400 <<'END'
srun -l printenv SLURM_PROCID | sort
echo in | srun -n2 cat
srun -n2 sh -c 'exit $((SLURM_PROCID * 3))' 2>/dev/null; echo $?
srun -n1 sh -c 'kill -9 $$' 2>/dev/null; echo $?
srun -n1 missing 2>/dev/null; echo $?
srun -n9 true 2>/dev/null; echo $?
srun -n1 --mem=1G true 2>/dev/null; echo $?
for n in 1 2; do srun -n1 --exact --mem=100 --time=5 --hint=nomultithread sh -c "echo $n > step-$n.txt" & done; wait
SLURM_NTASKS=2 SLURM_NPROCS=2 srun echo from a variable
srun -n1 --jobid=$SLURM_JOB_ID --export=ALL,ONE=1 -D / sh -c 'echo $ONE $PWD'
srun -n2 -o rank-%t.txt printenv SLURM_LOCALID
srun -n2 -K1 sh -c 'test $SLURM_PROCID = 0 && sleep 600' 2>/dev/null || echo killed
srun -n2 --wait=1 sh -c 'test $SLURM_PROCID = 0 || sleep 600' 2>/dev/null || echo killed
END
batch -N2 --ntasks-per-node=2 <<'END'
for how in block cyclic; do srun -m $how -l printenv SLURM_NODEID | sort | xargs; done
srun -N1 -n1 -r1 printenv SLURM_STEP_NUM_NODES
scontrol show hostnames | wc -l
END
echo in | srun -Q -n2 cat; srun -Q sh -c 'exit 7' 2>/dev/null < /dev/null; echo $?
salloc -n2 -N1 sh -c 'srun printenv SLURM_PROCID | sort; exit 5' 2> said < /dev/null; echo $?
grep -E 'Granted|Relinq' said | tr -d 0-9; rm said
(sleep 2; echo late) | timeout 100 srun -Q cat 2> /dev/null
