# For `promtool test rules`. Each series is healthy for 20 minutes, and then shows a fault.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - series: up{job="windlass", instance="a"}
        values: 1+0x20 0+0x20
    alert_rule_test:
      - {alertname: WindlassControlNodeDown, eval_time: 21m, exp_alerts: []}
      - alertname: WindlassControlNodeDown
        eval_time: 26m
        exp_alerts:
          - exp_labels: {job: windlass, instance: a, severity: warning}
            exp_annotations:
              summary: "a does not answer Prometheus"
              description: "Run `windlass doctor` on its machine."

  - interval: 1m
    input_series:
      - series: windlass_has_leader{job="windlass", instance="a"}
        values: 1+0x20 0+0x20
      - series: windlass_has_leader{job="windlass", instance="b"}
        values: 0+0x41
    alert_rule_test:
      - {alertname: WindlassNoLeader, eval_time: 21m, exp_alerts: []}
      - alertname: WindlassNoLeader
        eval_time: 22m
        exp_alerts:
          - exp_labels: {job: windlass, severity: critical}
            exp_annotations:
              summary: "The cluster has no leader"
              description: "No work starts, and Windlass sends no alerts. Run `windlass doctor` on a control node."

  - interval: 1m
    input_series:
      - series: up{job="windlass", instance="a"}
        values: 1+0x20 0+0x20
      - series: up{job="windlass", instance="b"}
        values: 0+0x41
    alert_rule_test:
      - {alertname: WindlassNoLeader, eval_time: 21m, exp_alerts: []}
      - alertname: WindlassNoLeader
        eval_time: 22m
        exp_alerts:
          - exp_labels: {job: windlass, severity: critical}
            exp_annotations:
              summary: "The cluster has no leader"
              description: "No work starts, and Windlass sends no alerts. Run `windlass doctor` on a control node."

  - interval: 1m
    input_series:
      - series: windlass_has_leader{job="windlass", instance="a"}
        values: 1+0x20 0+0x20
      - series: windlass_has_leader{job="windlass", instance="b"}
        values: 1+0x41
    alert_rule_test:
      - {alertname: WindlassLeaderUnreachable, eval_time: 21m, exp_alerts: []}
      - alertname: WindlassLeaderUnreachable
        eval_time: 26m
        exp_alerts:
          - exp_labels: {job: windlass, instance: a, severity: warning}
            exp_annotations:
              summary: "a gets no answer from the leader"
              description: "Run `windlass doctor` on its machine."

  - interval: 1m
    input_series:
      - series: windlass_election_term{job="windlass", instance="a"}
        values: 1+0x20 2+1x20
    alert_rule_test:
      - {alertname: WindlassFrequentElections, eval_time: 21m, exp_alerts: []}
      - alertname: WindlassFrequentElections
        eval_time: 27m
        exp_alerts:
          - exp_labels: {job: windlass, severity: warning}
            exp_annotations:
              summary: "The leader keeps changing"
              description: "Check the disks and the network of the control nodes."

  - interval: 1m
    input_series:
      - series: windlass_nodes_unreachable{job="windlass", instance="a"}
        values: 0+0x20 2+0x20
      - series: windlass_nodes_unreachable{job="windlass", instance="b"}
        values: 0+0x20 2+0x20
    alert_rule_test:
      - {alertname: WindlassNodesUnreachable, eval_time: 21m, exp_alerts: []}
      - alertname: WindlassNodesUnreachable
        eval_time: 26m
        exp_alerts:
          - exp_labels: {job: windlass, severity: warning}
            exp_annotations:
              summary: "Nodes are unreachable"
              description: "`windlass node ls` names them. Drain a node that is off on purpose."

  - interval: 1m
    input_series:
      - series: windlass_nodes{job="windlass", instance="a", state="degraded"}
        values: 0+0x20 1+0x20
    alert_rule_test:
      - {alertname: WindlassNodesDegraded, eval_time: 21m, exp_alerts: []}
      - alertname: WindlassNodesDegraded
        eval_time: 26m
        exp_alerts:
          - exp_labels: {job: windlass, severity: warning}
            exp_annotations:
              summary: "Nodes are degraded"
              description: "`windlass node ls` shows the reasons."

  - interval: 1m
    input_series:
      - series: windlass_clock_offset_seconds{job="windlass", instance="a"}
        values: 0.2+0x20 -9+0x20
    alert_rule_test:
      - {alertname: WindlassClockWrong, eval_time: 21m, exp_alerts: []}
      - alertname: WindlassClockWrong
        eval_time: 23m
        exp_alerts:
          - exp_labels: {job: windlass, instance: a, severity: warning}
            exp_annotations:
              summary: "The clock of a is wrong"
              description: "The node cannot lead. Check its time service."

  - interval: 1m
    input_series:
      - series: windlass_time_fault{job="windlass", instance="a"}
        values: 0+0x20 1+0x20
    alert_rule_test:
      - {alertname: WindlassClusterTimeWrong, eval_time: 21m, exp_alerts: []}
      - alertname: WindlassClusterTimeWrong
        eval_time: 26m
        exp_alerts:
          - exp_labels: {job: windlass, severity: warning}
            exp_annotations:
              summary: "The cluster's time is wrong"
              description: "`windlass cluster status` says how to repair it."

  - interval: 1m
    input_series:
      - series: windlass_certificate_expiry_timestamp_seconds{job="windlass", instance="a", certificate="api"}
        values: 864000+0x20 500000+0x20
    alert_rule_test:
      - {alertname: WindlassCertificateExpiring, eval_time: 21m, exp_alerts: []}
      - alertname: WindlassCertificateExpiring
        eval_time: 26m
        exp_alerts:
          - exp_labels: {job: windlass, instance: a, certificate: api, severity: warning}
            exp_annotations:
              summary: "The api certificate of a expires within a week"
              description: "Replace it if it is your own. Otherwise the node's log says why it is not renewed."

  - interval: 1m
    input_series:
      - series: windlass_disk_free_bytes{job="windlass", instance="a"}
        values: 3000000000+0x20 2000000000+0x20
    alert_rule_test:
      - {alertname: WindlassDiskLow, eval_time: 21m, exp_alerts: []}
      - alertname: WindlassDiskLow
        eval_time: 26m
        exp_alerts:
          - exp_labels: {job: windlass, instance: a, severity: warning}
            exp_annotations:
              summary: "a has less than 2 GiB of free disk space"
              description: "Free some space, or lower `--history-disk`, `--output-disk` or `--files-disk`."

  - interval: 1m
    input_series:
      - series: windlass_history_behind{job="windlass", instance="a"}
        values: 0+0x20 1+0x20
    alert_rule_test:
      - {alertname: WindlassHistoryNotWritten, eval_time: 21m, exp_alerts: []}
      - alertname: WindlassHistoryNotWritten
        eval_time: 26m
        exp_alerts:
          - exp_labels: {job: windlass, instance: a, severity: critical}
            exp_annotations:
              summary: "a cannot write its history"
              description: "Check the disk of its data directory."

  - interval: 1m
    input_series:
      - series: windlass_journal_outage{job="windlass", instance="a"}
        values: 0+0x20 1+0x20
    alert_rule_test:
      - {alertname: WindlassEtcdOutage, eval_time: 21m, exp_alerts: []}
      - alertname: WindlassEtcdOutage
        eval_time: 22m
        exp_alerts:
          - exp_labels: {job: windlass, instance: a, severity: critical}
            exp_annotations:
              summary: "a cannot use the etcd that stores the journal"
              description: "`windlass cluster status` shows the reason."

  - interval: 1m
    input_series:
      - series: windlass_forwarding_failing{job="windlass", instance="a"}
        values: 0+0x20 1+0x20
    alert_rule_test:
      - {alertname: WindlassForwardingFails, eval_time: 21m, exp_alerts: []}
      - alertname: WindlassForwardingFails
        eval_time: 31m
        exp_alerts:
          - exp_labels: {job: windlass, severity: warning}
            exp_annotations:
              summary: "Output is not forwarded"
              description: "`windlass node status NODE` shows the reason."

  - interval: 1m
    input_series:
      - series: windlass_pool_problem{job="windlass", instance="a", pool="gpu"}
        values: 0+0x20 1+0x20
    alert_rule_test:
      - {alertname: WindlassPoolProblem, eval_time: 21m, exp_alerts: []}
      - alertname: WindlassPoolProblem
        eval_time: 31m
        exp_alerts:
          - exp_labels: {job: windlass, pool: gpu, severity: warning}
            exp_annotations:
              summary: "The pool gpu has a problem with its provider"
              description: "`windlass pool ls` shows it."

  - interval: 1m
    input_series:
      - series: windlass_job_consecutive_failures{job="windlass", instance="a", name="backup"}
        values: 0+0x20 1+0x20
      - series: windlass_job_consecutive_failures{job="windlass", instance="b", name="backup"}
        values: 0+0x20 1+0x20
      - series: windlass_job_consecutive_failures{job="windlass", instance="a", name="flaky"}
        values: 0+0x23 1+0x3 0+0x13
    alert_rule_test:
      - {alertname: WindlassJobFailing, eval_time: 21m, exp_alerts: []}
      - alertname: WindlassJobFailing
        eval_time: 26m
        exp_alerts:
          - exp_labels: {job: windlass, name: backup, severity: warning}
            exp_annotations:
              summary: "The job backup has failed"
              description: "`windlass why backup` shows the reason."

  # The nightly job fails for the second time, and the weekly one for the first.
  - interval: 1m
    input_series:
      - series: windlass_job_last_success_timestamp_seconds{job="windlass", instance="a", name="nightly"}
        values: 0+0x41
      - series: windlass_job_last_end_timestamp_seconds{job="windlass", instance="a", name="nightly"}
        values: 86400+0x20 172800+0x20
      - series: windlass_job_consecutive_failures{job="windlass", instance="a", name="nightly"}
        values: 1+0x20 2+0x20
      - series: windlass_job_last_success_timestamp_seconds{job="windlass", instance="a", name="weekly"}
        values: 0+0x41
      - series: windlass_job_last_end_timestamp_seconds{job="windlass", instance="a", name="weekly"}
        values: 0+0x20 604800+0x20
      - series: windlass_job_consecutive_failures{job="windlass", instance="a", name="weekly"}
        values: 0+0x20 1+0x20
    alert_rule_test:
      - {alertname: WindlassJobFailingForDays, eval_time: 20m, exp_alerts: []}
      - alertname: WindlassJobFailingForDays
        eval_time: 21m
        exp_alerts:
          - exp_labels: {job: windlass, name: nightly, severity: critical}
            exp_annotations:
              summary: "The job nightly keeps failing, and has not succeeded for more than 36 hours"
              description: "`windlass why nightly` shows the reason."

  - interval: 1m
    input_series:
      - series: windlass_jobs_omitted{job="windlass", instance="a", state="failing"}
        values: 0+0x20 3+0x20
      - series: windlass_jobs_omitted{job="windlass", instance="a", state="other"}
        values: 500+0x41
    alert_rule_test:
      - {alertname: WindlassFailingJobsOmitted, eval_time: 21m, exp_alerts: []}
      - alertname: WindlassFailingJobsOmitted
        eval_time: 26m
        exp_alerts:
          - exp_labels: {job: windlass, severity: critical}
            exp_annotations:
              summary: "More jobs are failing than the metrics can name"
              description: "Run `windlass doctor`."

  - interval: 1m
    input_series:
      - series: windlass_webhooks_waiting{job="windlass", instance="a"}
        values: 1+0x5 0+0x4 2+0x40
    alert_rule_test:
      - {alertname: WindlassAlertsUndelivered, eval_time: 35m, exp_alerts: []}
      - alertname: WindlassAlertsUndelivered
        eval_time: 45m
        exp_alerts:
          - exp_labels: {job: windlass, severity: warning}
            exp_annotations:
              summary: "Alerts of Windlass have been waiting for their delivery for half an hour"
              description: "`windlass alert ls` shows the error."
