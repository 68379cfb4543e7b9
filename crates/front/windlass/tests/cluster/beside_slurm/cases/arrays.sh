submit -H -J many -a '1,3,10-20:5%2' -o 'out-%a-%3a.txt' --wrap 'echo $SLURM_ARRAY_TASK_ID $SLURM_ARRAY_TASK_COUNT $SLURM_ARRAY_TASK_MAX; echo $SLURM_JOB_ID >> ids; exit $((SLURM_ARRAY_TASK_ID == 15))'
squeue -h -j $id -o '%i %t %r' | plain
squeue -h -r -j $id -o '%i %K' | plain
scontrol release $id; until_empty
until [ "$(sacct -nPX -j $id -s CD,F -S now-1hour -E now+1hour | wc -l)" = 5 ]; do sleep 0.1; done
sacct -nPX -j $id -o jobid,state,exitcode | plain | sort
sort -u ids | awk -v id=$id '$1 >= id && $1 < id + 100' | wc -l; rm ids
