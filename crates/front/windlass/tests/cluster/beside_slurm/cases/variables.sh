batch -w n1 --mem=100 <<< variables
batch -w n1 -J 'two words' -n2 -c2 --mem-per-cpu=50 --open-mode=append <<< variables
batch --ntasks-per-node=2 --gpus-per-task=1 -N1 --mem=1G <<< variables
batch -w n1 --array=3-3 --mem=100 <<< variables
batch -N2 --ntasks-per-node=2 -m block --mem=100 <<< 'srun bash -c "[ \$SLURM_PROCID != 3 ] || variables | grep -v TASK_PID"'
