batch -n2 --gpus-per-task=1 <<< 'srun -l printenv CUDA_VISIBLE_DEVICES | sort'
batch -n2 --gres=gpu:2 <<< 'srun -l printenv CUDA_VISIBLE_DEVICES | sort; srun -n1 --gpus=1 printenv CUDA_VISIBLE_DEVICES'
batch -n4 --ntasks-per-gpu=2 <<< 'srun -l printenv CUDA_VISIBLE_DEVICES | sort | cut -d" " -f2 | sort | xargs'
batch -N1 --gpus-per-node=2 <<< 'echo $SLURM_GPUS_PER_NODE $SLURM_GPUS_ON_NODE $SLURM_JOB_GPUS $CUDA_VISIBLE_DEVICES'
batch -n1 --gres=gpu:2 <<< 'srun --gres=none sh -c "echo [\$CUDA_VISIBLE_DEVICES]"'
batch --gres=gpu:2 <<< 'for it in 1 ""; do CUDA_VISIBLE_DEVICES=$it srun -l -n1 --gpus=2 printenv CUDA_VISIBLE_DEVICES; done'
for flag in -wn1 -wn2 --gpus=1; do batch --exclusive $flag <<< 'echo "[$SLURM_GPUS_ON_NODE $SLURM_JOB_GPUS $CUDA_VISIBLE_DEVICES]"'; done
