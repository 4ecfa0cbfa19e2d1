# promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 15s
tests:
  - name: one of two runs it, and it moves once
    interval: 15s
    input_series:
      - {series: 'highlander_running{id="a", instance="x"}', values: "1x20 0x60"}
      - {series: 'highlander_running{id="a", instance="y"}', values: "0x20 1x60"}
      - {series: 'highlander_holder_since_timestamp_seconds{id="a", instance="x"}', values: "100x20 400x60"}
    alert_rule_test:
      - {eval_time: 15m, alertname: HighlanderRunsNowhere}
      - {eval_time: 15m, alertname: HighlanderReplicasGone}
      - {eval_time: 15m, alertname: HighlanderRunsTwice}
      - {eval_time: 15m, alertname: HighlanderFlaps}

  - name: one problem follows another, and another id has a warning
    interval: 15s
    input_series:
      - {series: 'highlander_problem{id="a", kind="no holder", severity="error"}', values: "1x12 stale"}
      - {series: 'highlander_problem{id="a", kind="crash loop", severity="error"}', values: "_x12 1x60"}
      - {series: 'highlander_problem{id="b", kind="paused", severity="warning"}', values: "1x80"}
    alert_rule_test:
      - {eval_time: 4m, alertname: HighlanderWorkNotDone}
      - eval_time: 6m
        alertname: HighlanderWorkNotDone
        exp_alerts:
          - exp_labels: {id: a}
            exp_annotations:
              summary: "a has had an error for five minutes"
              description: "`highlander status` says why."

  - name: nobody runs it
    interval: 15s
    input_series:
      - {series: 'highlander_running{id="a", instance="x"}', values: "1x20 0x60"}
      - {series: 'highlander_running{id="a", instance="y"}', values: "0x80"}
      - {series: 'highlander_has_holder{id="a", instance="x"}', values: "1x80"} # nobody can write
    alert_rule_test:
      - {eval_time: 5m30s, alertname: HighlanderRunsNowhere}
      - eval_time: 7m
        alertname: HighlanderRunsNowhere
        exp_alerts:
          - exp_labels: {id: a}
            exp_annotations:
              summary: "a has run nowhere for a minute"
              description: "The replicas are up, and none runs it. Look for `server unavailable` or `child failed` in their logs."

  - name: it is done
    interval: 15s
    input_series:
      - {series: 'highlander_running{id="a", instance="x"}', values: "1x20 0x60"}
      - {series: 'highlander_done{id="a", instance="x"}', values: "0x20 1x60"}
    alert_rule_test:
      - {eval_time: 15m, alertname: HighlanderRunsNowhere}

  - name: all replicas are gone
    interval: 15s
    input_series:
      - {series: 'highlander_running{id="a", instance="x"}', values: "1x20 stale"}
      - {series: 'highlander_running{id="b", instance="x"}', values: "1x80"}
    alert_rule_test:
      - eval_time: 10m
        alertname: HighlanderReplicasGone
        exp_alerts:
          - exp_labels: {id: a}
            exp_annotations: {summary: "no replica of a has been there for a minute"}

  - name: two run it
    interval: 15s
    input_series:
      - {series: 'highlander_running{id="a", instance="x"}', values: "1x80"}
      - {series: 'highlander_running{id="a", instance="y"}', values: "0x20 1x60"}
    alert_rule_test:
      - eval_time: 8m
        alertname: HighlanderRunsTwice
        exp_alerts:
          - exp_labels: {id: a}
            exp_annotations:
              summary: "a runs on 2 nodes at once"
              description: "A netsplit of an embedded cluster, or a child that ignores its context."

  - name: it moves again and again
    interval: 15s
    input_series:
      - {series: 'highlander_holder_since_timestamp_seconds{id="a", instance="x"}', values: "1x8 2x8 3x8 4x8 5x8"}
      - {series: 'highlander_holder_changes_total{id="a", instance="x"}', values: "1x17 2x17 3x8"}
      - {series: 'highlander_holder_changes_total{id="a", instance="y"}', values: "0x8 1x17 2x17"}
    alert_rule_test:
      - eval_time: 10m
        alertname: HighlanderFlaps
        exp_alerts:
          - exp_labels: {id: a}
            exp_annotations: {summary: "a has moved 4 times in 15 minutes"}

  - name: two deploys on three hosts are no flapping, but further restarts are
    interval: 1m
    input_series:
      - {series: 'highlander_holder_since_timestamp_seconds{id="a"}', values: "1 1 2 3 4 4 4 5 6 7 7 7 8 8"}
      - {series: 'highlander_holder_changes_total{id="a", instance="x"}', values: "5 5 0 0 1 1 1 0 0 1 1 1 0 0"}
      - {series: 'highlander_holder_changes_total{id="a", instance="y"}', values: "4 4 5 0 0 0 0 1 0 0 0 0 1 1"}
      - {series: 'highlander_holder_changes_total{id="a", instance="z"}', values: "4 4 4 5 0 0 0 0 1 0 0 0 0 0"}
    alert_rule_test:
      - {eval_time: 7m, alertname: HighlanderFlaps}
      - {eval_time: 11m, alertname: HighlanderFlaps}
      - eval_time: 13m
        alertname: HighlanderFlaps
        exp_alerts:
          - exp_labels: {id: a}
            exp_annotations: {summary: "a has moved 7 times in 15 minutes"}

  - name: it fails on each node in turn, then recovers
    interval: 1m
    input_series:
      - {series: 'highlander_failures_total{id="a", instance="x"}', values: "0 0 1 1 2 2 3 3 4 4 5 5 6 6 7 7x15"}
      - {series: 'highlander_failures_total{id="a", instance="y"}', values: "0 1 1 2 2 3 3 4 4 5 5 6 6 7 7 7x15"}
    alert_rule_test:
      - {eval_time: 4m, alertname: HighlanderCrashLoop}
      - eval_time: 12m
        alertname: HighlanderCrashLoop
        exp_alerts:
          - exp_labels: {id: a}
            exp_annotations:
              summary: "a keeps failing"
              description: "Look for `child failed` in the logs of its replicas."
      - {eval_time: 18m, alertname: HighlanderCrashLoop}

  - name: it fails every four minutes
    interval: 1m
    input_series:
      - {series: 'highlander_failures_total{id="a", instance="x"}', values: "0x3 1x3 2x3 3x3 4x3"}
      - {series: 'highlander_problem{id="a", kind="crash loop", severity="error"}', values: "_x12 1x7"}
    alert_rule_test:
      - {eval_time: 14m, alertname: HighlanderCrashLoop}
      - eval_time: 17m
        alertname: HighlanderCrashLoop
        exp_alerts:
          - exp_labels: {id: a}
            exp_annotations:
              summary: "a keeps failing"
              description: "Look for `child failed` in the logs of its replicas."

  - name: one burst of failures is no crash loop
    interval: 15s
    input_series:
      - {series: 'highlander_failures_total{id="a", instance="x"}', values: "0x19 8x60"}
    alert_rule_test:
      - {eval_time: 7m30s, alertname: HighlanderCrashLoop}
      - {eval_time: 9m30s, alertname: HighlanderCrashLoop}
      - {eval_time: 14m, alertname: HighlanderCrashLoop}

  - name: health checks fail now and then
    interval: 1m
    input_series:
      - {series: 'highlander_health_check_failures_total{id="a", instance="x"}', values: "0 0 1 1 2 2 3 3 4 4 5 5 6 6 7 7"}
      - {series: 'highlander_health_check_failures_total{id="b", instance="x"}', values: "0x7 1x7"}
      - {series: 'highlander_unhealthy_total{id="a", instance="x"}', values: "0x15"}
    alert_rule_test:
      - {eval_time: 15m, alertname: HighlanderUnhealthy}
      - eval_time: 15m
        alertname: HighlanderHealthChecksFail
        exp_alerts:
          - exp_labels: {id: a}
            exp_annotations: {summary: "a has failed five or more health checks in 15 minutes"}

  - name: it is unhealthy and does not stop
    interval: 15s
    input_series:
      - {series: 'highlander_unhealthy_total{id="a", instance="x"}', values: "0x19 1x80"}
      - {series: 'highlander_hung{id="a", instance="x"}', values: "0x20 1x79"}
    alert_rule_test:
      - {eval_time: 5m30s, alertname: HighlanderHung}
      - eval_time: 7m
        alertname: HighlanderUnhealthy
        exp_alerts:
          - exp_labels: {id: a}
            exp_annotations: {summary: "a was stopped as unhealthy in the last 15 minutes"}
      - eval_time: 7m
        alertname: HighlanderHung
        exp_alerts:
          - exp_labels: {id: a, instance: x}
            exp_annotations:
              summary: "a is unhealthy on x and does not stop"
              description: "No other node can take over while it keeps the lease. Restart that process."
      - {eval_time: 22m, alertname: HighlanderUnhealthy}

  - name: a standby cannot run it
    interval: 1m
    input_series:
      - {series: 'highlander_ineligible{id="a", instance="x"}', values: "0x20"}
      - {series: 'highlander_ineligible{id="a", instance="y"}', values: "1x20"}
    alert_rule_test:
      - {eval_time: 10m, alertname: HighlanderIneligible}
      - eval_time: 16m
        alertname: HighlanderIneligible
        exp_alerts:
          - exp_labels: {id: a, instance: "y"}
            exp_annotations: {summary: "y has been unable to run a for 15 minutes"}

  - name: two programs use one id
    interval: 1m
    input_series:
      - {series: 'highlander_problem{id="mailer", kind="two programs", severity="warning"}', values: "1x20"}
    alert_rule_test:
      - eval_time: 11m
        alertname: HighlanderTwoPrograms
        exp_alerts:
          - exp_labels: {id: mailer}
            exp_annotations: {summary: "two programs use the id mailer, and only one of them runs"}

  - name: a host reboots, and later stays away
    interval: 1m
    input_series:
      - {series: 'highlander_problem{kind="no spare host", severity="warning"}', values: "1x5 stale _x3 1x20"}
    alert_rule_test:
      - {eval_time: 12m, alertname: HighlanderNoSpareHost}
      - eval_time: 22m
        alertname: HighlanderNoSpareHost
        exp_alerts:
          - exp_annotations: {summary: "the embedded cluster cannot lose another host"}

  - name: dashboards of client-go know it by another name
    interval: 15s
    input_series:
      - {series: 'highlander_running{id="a", instance="x"}', values: "1x8"}
    promql_expr_test:
      - expr: leader_election_master_status
        eval_time: 1m
        exp_samples:
          - {labels: 'leader_election_master_status{name="a", id="a", instance="x"}', value: 1}
