# A task that decides while it runs what else has to be done.
#
#   windlass run --file children.yaml
name: search
tasks:
  - name: search
    children: true
    retries: 2
    script: |
      # A child with a name is not run a second time when this task is retried.
      step=1
      until windlass run --name "try-$step" -- test "$step" -ge 3; do
        step=$((step + 1))
      done
      echo "$step" > "$WINDLASS_RESULT"
  - name: report
    needs: [search]
    command: [echo, "found in step", "${tasks.search.result}"]
