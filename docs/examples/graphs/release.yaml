# Build, test and lint side by side, ask a person, deploy, and roll back if that fails.
#
#   windlass run --file release.yaml --param stage=prod
#   windlass approve release
name: release
params:
  stage: {choices: [test, prod], default: test}
tasks:
  - name: build
    script: |
      echo '{"version": "1.4.2"}' > "$WINDLASS_RESULT"
  - name: test
    needs: [build]
    array: 1-3
    script: echo "shard $WINDLASS_INDEX has passed"
  - name: lint
    needs: [build]
    allow_failure: true
    script: echo "2 warnings" >&2; exit 1
  - name: sign-off
    needs: [test, lint]
    if: ${params.stage} == prod
    approval: Deploy to production?
  - name: deploy
    needs: [build, test, sign-off]
    rule: none_failed
    env: {VERSION: "${tasks.build.result.version}"}
    script: echo "deploying $VERSION to $PARAM_STAGE"
  - name: roll-back
    needs: [deploy]
    rule: any_failed
    if: ${tasks.deploy.state} != upstream_failed
    script: echo "rolling back"
