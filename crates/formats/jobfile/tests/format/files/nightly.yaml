name: nightly
namespace: team-a
labels: {team: data, app.example.org/tier: 1.10}
locks: [db]
params:
  region: eu
  day: {type: date, default: yesterday, description: The day to load}
  size: {type: integer, choices: [1, 2]}
deadline: 06:00
on:
  late: {job: team-a/page}
  failed:
    - {webhook: "https://example.org/hook?a=1", secret: hook-key}
    - {job: page}
schedule:
  - cron: 30 2 * * *
    zone: europe/berlin
    params: {size: 1, day: "${schedule.tick}"}
    overlap: queue_all(5)
    catch_up: {policy: all, window: 2d, max: 7}
    exclude: [2026-12-24]
    dst_gap: skip
    dst_overlap: both
    pause_after_failures: 3
  - {name: often, every: 90s, params: {size: 2}, catch_up: skip, deadline: 1m, on: {failed: []}}
  - {at: 2026-12-24 18:00, zone: Europe/Berlin, params: {size: 2}}
tasks:
  - name: fetch
    command: [./fetch, --day, "${params.day}", "two words"]
    cwd: /srv/data
    env: {RETRIES: 03, DEBUG: True}
    secrets: [TOKEN, PGPASSWORD=db-password]
    timeout: {run: 20m, pending: 1h}
    warn: {signal: USR1, before: 30s}
    retries:
      attempts: 3
      backoff: {base: 1s, factor: 1.5, max: 1m, jitter: 10%}
      on: [75, SIGKILL, timeout]
  - name: crunch
    script: |
      set -eu
      ./crunch "$PARAM_REGION"
    array: 1-500%40
    max_failed: 5%
    resources: {cpus: 0.5, memory: 256MiB}
    placement: spread
    locks: [gpu=2]
    grace: 5s
