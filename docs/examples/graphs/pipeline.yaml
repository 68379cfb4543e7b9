# Fetch, crunch each piece, report, and clean up whatever has happened.
#
#   windlass run --file pipeline.yaml --param pieces=20
name: pipeline
params:
  pieces: {type: integer, default: 5}
timeout: 1h
tasks:
  - name: fetch
    retries: 2
    script: |
      echo "fetching $PARAM_PIECES pieces"
      seq "$PARAM_PIECES" > "$WINDLASS_ITEMS"
  - name: crunch
    needs: [fetch]
    each: ${tasks.fetch.items}
    max_parallel: 4
    script: echo $((WINDLASS_ITEM * WINDLASS_ITEM)) > "$WINDLASS_RESULT"
  - name: report
    needs: [crunch]
    command: [echo, "the squares are", "${tasks.crunch.result}"]
finally:
  - name: clean-up
    command: [echo, "cleaning up; the report has", "${tasks.report.state}"]
