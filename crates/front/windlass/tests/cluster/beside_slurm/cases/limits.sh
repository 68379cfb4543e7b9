# Every soft and hard limit, but for the one that Linux ignores.
limits() { grep -v 'resident set' /proc/self/limits; }
export -f limits
(
    ulimit -S -l 32 -s 4096 -c 0 -t 5000 -f 1000000
    limits > submitted.limits
    batch -N2 <<< 'limits | diff submitted.limits -; srun bash -c "limits | diff submitted.limits -"'
    batch --propagate=NONE <<< 'for it in l n; do [ $(ulimit -S$it) = $(ulimit -H$it) ] && echo "all of -$it"; done'
)
