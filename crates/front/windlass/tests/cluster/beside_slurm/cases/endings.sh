last() { until grep -q '\*\*\*' end.out; do sleep 0.1; done; grep '\*\*\*' end.out | plain | sed 's/^slurmstepd[^:]*/slurmstepd/'; rm end.out started; }
wait='echo > started; exec sleep 600'
submit -w n1 -o end.out --wrap "$wait"; until_file started; scancel $id; last
submit -w n1 -o end.out --open-mode=append --wrap "$wait"; until_file started; scontrol requeue $id; last
scancel $id; until_empty; rm -f end.out started
submit -w n1 -o end.out -t 0:06 --wrap "$wait"; until_state TIMEOUT; last
submit -o signal.txt --wrap 'trap "echo script" USR1; sleep 600 & echo > started; wait; kill $!; wait; exit 0'
until_file started; scancel -b -s USR1 $id; until_state COMPLETED; rm started
