submit -H -o /dev/null --wrap 'echo first >> order.txt; exit 1'; first=$id
submit -d afternotok:$first -o /dev/null --wrap 'echo second >> order.txt'
submit -d afterok:$id,afterany:$first,after:$first -o /dev/null --wrap 'echo third >> order.txt'
until [ "$(squeue -h -j $id -o %r)" = Dependency ]; do sleep 0.1; done
scontrol release $first; until_state COMPLETED
submit -b now+1hour --wrap true
until [ "$(squeue -h -j $id -o %r)" = BeginTime ]; do sleep 0.1; done
scancel --state=PENDING --me; until_state CANCELLED
