try() { "$@" > said 2>&1; echo "$* : exit $?, $(test -s said && echo with || echo without) a word"; rm said; }
echo 'no interpreter' > plain.txt
try sbatch plain.txt
try sbatch missing.sh
try sbatch --no-such-flag --wrap true
try sbatch -t soon --wrap true
try sbatch --mem=lots --wrap true
try sbatch --gpus=50 --wrap true
try sacct -n -j 987654 -S 12/01 -E 1202 -o time,ncpu
try sbatch -w nowhere --wrap true
try sbatch --test-only --wrap true
try squeue -j 987654
try squeue -t sleepy
try sacct -n -j 987654
try sacct -o nothing
try scancel
try scancel 987654
try scontrol show job 987654
try scontrol show node nowhere
try scontrol hold 987654
try sbatch -W -o /dev/null --get-user-env --wait-all-nodes=1 --kill-on-invalid-dep=yes --ntasks-per-core=1 -m block --nice=10 --exclusive=user --wrap true
