use='cd "$TMPDIR" && rm "$(mktemp)" && echo usable'
batch -N2 <<< "srun printenv TMPDIR | grep -cx \$TMPDIR; srun --export=NONE /bin/sh -c '$use'; $use"
TMPDIR=$PWD/new batch <<< 'stat -c "%n %a" $TMPDIR; TMPDIR=$PWD/of-step srun true'
ls -d new of-step
TMPDIR=/proc/impossible batch -e /dev/null <<< "$use"
