# promtool test rules cron_alerts_test.yaml
rule_files: [cron_alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a failure is reported until a run succeeds, and for 15 minutes at least
    interval: 1m
    input_series:
      - {series: 'highlander_cron_last_run_failed{id="nightly", instance="x"}', values: "0x9 1x40 0x10"}
      - {series: 'highlander_cron_ticks_total{id="nightly", instance="x", outcome="failed"}', values: "0x9 1x51"}
      - {series: 'highlander_cron_last_run_failed{id="frequent", instance="x"}', values: "0x61"}
      - {series: 'highlander_cron_ticks_total{id="frequent", instance="x", outcome="interrupted"}', values: "3x9 4x51"}
      - {series: 'highlander_cron_ticks_total{id="frequent", instance="x", outcome="succeeded"}', values: "0+60x61"}
    alert_rule_test:
      - {eval_time: 9m, alertname: HighlanderJobFailed}
      - eval_time: 12m
        alertname: HighlanderJobFailed
        exp_alerts:
          - &nightly
            exp_labels: {id: nightly}
            exp_annotations:
              summary: "a run of nightly has failed, timed out or was interrupted"
              description: "`highlander cron list` shows the node and the error."
          - exp_labels: {id: frequent}
            exp_annotations:
              summary: "a run of frequent has failed, timed out or was interrupted"
              description: "`highlander cron list` shows the node and the error."
      - {eval_time: 45m, alertname: HighlanderJobFailed, exp_alerts: [*nightly]}
      - {eval_time: 55m, alertname: HighlanderJobFailed}

  - name: a reset or a pause ends the alert, and the next failure fires it again
    interval: 1m
    input_series:
      - {series: 'highlander_cron_last_run_failed{id="nightly"}', values: "0 1 1 0x4 1x4"}
      - {series: 'highlander_cron_ticks_total{id="nightly", outcome="failed"}', values: "0 1x6 2x4"}
      - {series: 'highlander_cron_acknowledged_timestamp_seconds{id="nightly"}', values: "_x3 170x9"}
      - {series: 'highlander_cron_last_run_failed{id="paused"}', values: "0 0 0 1 0x8"}
      - {series: 'highlander_cron_ticks_total{id="paused", outcome="failed"}', values: "0 0 0 1x9"}
      - {series: 'highlander_cron_paused{id="paused"}', values: "0x3 1x8"}
    alert_rule_test:
      - {eval_time: 2m, alertname: HighlanderJobFailed, exp_alerts: [*nightly]}
      - {eval_time: 4m, alertname: HighlanderJobFailed}
      - {eval_time: 9m, alertname: HighlanderJobFailed, exp_alerts: [*nightly]}

  - name: a job is overdue, but not one that is paused or has a replica with old values
    interval: 1m
    input_series:
      - {series: 'highlander_cron_due_timestamp_seconds{id="stuck", instance="x"}', values: "600x30"}
      - {series: 'highlander_cron_paused{id="stuck", instance="x"}', values: "0x30"}
      - {series: 'highlander_cron_due_timestamp_seconds{id="good", instance="x"}', values: "60+60x30"}
      - {series: 'highlander_cron_due_timestamp_seconds{id="good", instance="cut off"}', values: "60x30"}
      - {series: 'highlander_cron_due_timestamp_seconds{id="paused", instance="cut off"}', values: "60x30"}
      - {series: 'highlander_cron_paused{id="paused", instance="x"}', values: "1x30"}
    alert_rule_test:
      - {eval_time: 15m, alertname: HighlanderJobOverdue}
      - eval_time: 18m
        alertname: HighlanderJobOverdue
        exp_alerts:
          - exp_labels: {id: stuck}
            exp_annotations:
              summary: "stuck should have started more than five minutes ago"
              description: "No node can serve it, or its last run is still going. See `highlander cron list`."

  - name: a run takes far longer than usual, and then ends
    interval: 1m
    input_series:
      - {series: 'highlander_problem{id="a", kind="run is slow", severity="warning"}', values: "_x5 1x10 stale"}
      - {series: 'highlander_problem{id="b", kind="paused", severity="warning"}', values: "1x20"}
    alert_rule_test:
      - {eval_time: 8m, alertname: HighlanderJobSlow}
      - eval_time: 12m
        alertname: HighlanderJobSlow
        exp_alerts:
          - exp_labels: {id: a}
            exp_annotations:
              summary: "a run of a takes far longer than usual"
              description: "`highlander status` shows the node and the usual duration. `highlander cron stop` ends the run."
      - {eval_time: 18m, alertname: HighlanderJobSlow}

  - name: a job keeps skipping ticks, and another is queued for a few minutes
    interval: 1m
    input_series:
      - {series: 'highlander_problem{id="a", kind="keeps skipping ticks", severity="warning"}', values: "1x20"}
      - {series: 'highlander_problem{id="b", kind="queued too long", severity="warning"}', values: "_x5 1x8 stale"}
    alert_rule_test:
      - eval_time: 12m
        alertname: HighlanderJobHeldUp
        exp_alerts:
          - exp_labels: {id: a}
            exp_annotations:
              summary: "a keeps skipping ticks, or is queued"
              description: "`highlander status` names the run in its way."

  - name: the last tick is in the future
    interval: 1m
    input_series:
      - {series: 'highlander_cron_clock_ahead{id="a", instance="x"}', values: "0x4 1x10"}
    alert_rule_test:
      - {eval_time: 8m, alertname: HighlanderJobClockAhead}
      - eval_time: 11m
        alertname: HighlanderJobClockAhead
        exp_alerts:
          - exp_labels: {id: a}
            exp_annotations:
              summary: "a does not run, because its last tick is in the future"
              description: "Correct the clocks, then use `highlander cron reset`."

  - name: a bad crontab is reported until it is reloaded
    interval: 1m
    input_series:
      - {series: 'highlander_cron_reload_failed{instance="x"}', values: "0x4 1x5 0x5"}
    alert_rule_test:
      - eval_time: 8m
        alertname: HighlanderCrontabNotReloaded
        exp_alerts:
          - exp_labels: {instance: x}
            exp_annotations:
              summary: "the crontab of x is bad or missing"
              description: "The old one is still running, but this replica would not start again. See its log."
      - {eval_time: 13m, alertname: HighlanderCrontabNotReloaded}

  - name: copies may differ during a rollout, and a crontab may be empty for a moment
    interval: 1m
    input_series:
      - {series: 'highlander_problem{id="shop",kind="copies differ",severity="warning"}', values: "1x20"}
      - {series: 'highlander_problem{id="mail",kind="empty crontab",severity="warning"}', values: "1x20"}
      - {series: 'highlander_problem{id="backup",kind="unread crontab",severity="warning"}', values: "1x20"}
    alert_rule_test:
      - eval_time: 16m
        alertname: HighlanderCrontabUnread
        exp_alerts:
          - exp_labels: {id: backup}
            exp_annotations:
              summary: "a file with jobs is not read because of its name"
              description: "`highlander status` names the host and the file."
      - {eval_time: 10m, alertname: HighlanderCrontabCopiesDiffer}
      - {eval_time: 10m, alertname: HighlanderCrontabEmpty}
      - eval_time: 16m
        alertname: HighlanderCrontabCopiesDiffer
        exp_alerts:
          - exp_labels: {id: shop}
            exp_annotations:
              summary: "the copies of the crontab shop have differed for 15 minutes"
              description: "A take-over would change its jobs. `highlander status` names the hosts."
      - eval_time: 16m
        alertname: HighlanderCrontabEmpty
        exp_alerts:
          - exp_labels: {id: mail}
            exp_annotations:
              summary: "a crontab has had no job for 15 minutes"
              description: "`highlander status` names it and its host."

  - name: a set raises one alert for all of its failed jobs
    interval: 1m
    input_series:
      - {series: 'highlander_cron_last_run_failed{id="invoice", instance="x"}', values: "0x9 250x40"}
    alert_rule_test:
      - eval_time: 45m
        alertname: HighlanderJobFailed
        exp_alerts:
          - exp_labels: {id: invoice}
            exp_annotations:
              summary: "a run of invoice has failed, timed out or was interrupted"
              description: "`highlander cron list` shows the node and the error."
