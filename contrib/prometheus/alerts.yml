# Alert rules for Windlass: name this file in `rule_files` of Prometheus.
# Scrape all control nodes of a cluster in one job, whose name begins with `windlass`.
groups:
  - name: windlass
    rules:
      - alert: WindlassControlNodeDown
        expr: up{job=~"windlass.*"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer Prometheus"
          description: "Run `windlass doctor` on its machine."

      - alert: WindlassNoLeader
        expr: |
          max by (job) (windlass_has_leader) == 0
          or max by (job) (up{job=~"windlass.*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has no leader"
          description: "No work starts, and Windlass sends no alerts. Run `windlass doctor` on a control node."

      - alert: WindlassLeaderUnreachable
        expr: windlass_has_leader == 0 and on (job) windlass_has_leader == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gets no answer from the leader"
          description: "Run `windlass doctor` on its machine."

      - alert: WindlassFrequentElections
        expr: max by (job) (changes(windlass_election_term[15m])) > 5
        labels: {severity: warning}
        annotations:
          summary: "The leader keeps changing"
          description: "Check the disks and the network of the control nodes."

      - alert: WindlassNodesUnreachable
        expr: max by (job) (windlass_nodes_unreachable) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Nodes are unreachable"
          description: "`windlass node ls` names them. Drain a node that is off on purpose."

      - alert: WindlassNodesDegraded
        expr: max by (job) (windlass_nodes{state="degraded"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Nodes are degraded"
          description: "`windlass node ls` shows the reasons."

      - alert: WindlassClockWrong
        expr: abs(windlass_clock_offset_seconds) > 5
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is wrong"
          description: "The node cannot lead. Check its time service."

      - alert: WindlassClusterTimeWrong
        expr: max by (job) (windlass_time_fault) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The cluster's time is wrong"
          description: "`windlass cluster status` says how to repair it."

      - alert: WindlassCertificateExpiring
        expr: windlass_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires within a week"
          description: "Replace it if it is your own. Otherwise the node's log says why it is not renewed."

      - alert: WindlassDiskLow
        expr: windlass_disk_free_bytes < 2 * 1024 ^ 3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has less than 2 GiB of free disk space"
          description: "Free some space, or lower `--history-disk`, `--output-disk` or `--files-disk`."

      - alert: WindlassHistoryNotWritten
        expr: windlass_history_behind > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write its history"
          description: "Check the disk of its data directory."

      - alert: WindlassEtcdOutage
        expr: windlass_journal_outage > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot use the etcd that stores the journal"
          description: "`windlass cluster status` shows the reason."

      - alert: WindlassForwardingFails
        expr: max by (job) (windlass_forwarding_failing) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Output is not forwarded"
          description: "`windlass node status NODE` shows the reason."

      - alert: WindlassPoolProblem
        expr: max by (job, pool) (windlass_pool_problem) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The pool {{ $labels.pool }} has a problem with its provider"
          description: "`windlass pool ls` shows it."

      - alert: WindlassJobFailing
        expr: max by (job, name) (windlass_job_consecutive_failures) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The job {{ $labels.name }} has failed"
          description: "`windlass why {{ $labels.name }}` shows the reason."

      - alert: WindlassJobFailingForDays
        expr: |
          max by (job, name) (windlass_job_last_end_timestamp_seconds)
            - max by (job, name) (windlass_job_last_success_timestamp_seconds) > 36 * 3600
          and max by (job, name) (windlass_job_consecutive_failures) > 1
        labels: {severity: critical}
        annotations:
          summary: "The job {{ $labels.name }} keeps failing, and has not succeeded for more than 36 hours"
          description: "`windlass why {{ $labels.name }}` shows the reason."

      - alert: WindlassFailingJobsOmitted
        expr: max by (job) (windlass_jobs_omitted{state="failing"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "More jobs are failing than the metrics can name"
          description: "Run `windlass doctor`."

      - alert: WindlassAlertsUndelivered
        expr: max by (job) (windlass_webhooks_waiting) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Alerts of Windlass have been waiting for their delivery for half an hour"
          description: "`windlass alert ls` shows the error."
