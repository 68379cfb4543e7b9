printf '#!/bin/sh\necho > started; exec sleep 600\n' > job.sh
submit -J shown -w n1 -c2 --mem=300 --gres=gpu:1 -t 1-2:30:00 --comment=why -o /dev/null job.sh; until_file started; until_state RUNNING
squeue -j $id -o '%j|%t|%T|%P|%l|%D|%C|%m|%b|%N|%r|%R|%B|%S|%V|%Z|%k' | plain
squeue -j $id -O name,state,numcpus,timelimit | xargs
squeue | head -1; squeue -l | sed -n 2p; squeue --start
scontrol update JobId=$id TimeLimit=10
scontrol show job $id | tr ' ' '\n' | grep -E '^(JobName|JobState|Reason|TimeLimit|Partition|NodeList|BatchHost|NumNodes|NumCPUs|Command|WorkDir|StdOut|Comment|ExitCode)=' | sort | plain
scontrol show node n1 | tr ' ' '\n' | grep -E '^(NodeName|CPUAlloc|CPUTot|Gres|AllocMem|State|Partitions)=' | sort
scontrol show partition | tr ' ' '\n' | grep -E '^(PartitionName|Default|MaxTime|State|TotalCPUs|TotalNodes)=' | sort
scontrol show hostnames 'a[08-10,12],b'
sinfo; sinfo -N -o '%N %P %t %T %c %G %l %a %C'; sinfo -s | head -1; sinfo -h -p main -t idle -o %D; sinfo -N -l | sed -n 2p
sacct -X -j $id | head -2
scancel -n shown; until_state CANCELLED; until_empty
sacct -PX -j $id -o jobname,partition,alloccpus,nodelist,reqmem,submit,start,end,nnodes,workdir | plain
