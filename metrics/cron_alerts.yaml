# Rules for scheduled jobs. Load alerts.yaml, too: it reports when all replicas are gone.
# Every replica reports the same values, except one that is cut off from the cluster.
# A set of jobs has one id, whose gauges are sums, so it raises each alert once.
groups:
  - name: highlander-cron
    rules:
      # Until a run succeeds, and for 15 minutes at least, so that a frequent job cannot hide a failure.
      # A pause or "highlander cron reset" ends it at once.
      - alert: HighlanderJobFailed
        expr: >
          min by (id) (highlander_cron_last_run_failed) > 0
          or (max by (id) (increase(highlander_cron_ticks_total{outcome=~"failed|timed-out|interrupted"}[15m])) > 0
          unless max by (id) (highlander_cron_paused) == 1
          unless time() - max by (id) (highlander_cron_acknowledged_timestamp_seconds) <= 15 * 60)
        annotations:
          summary: "a run of {{ $labels.id }} has failed, timed out or was interrupted"
          description: "`highlander cron list` shows the node and the error."

      - alert: HighlanderJobOverdue
        expr: time() - max by (id) (highlander_cron_due_timestamp_seconds) > 300 unless max by (id) (highlander_cron_paused) == 1
        for: 1m
        annotations:
          summary: "{{ $labels.id }} should have started more than five minutes ago"
          description: "No node can serve it, or its last run is still going. See `highlander cron list`."

      # It needs highlander_problem. HighlanderJobOverdue would wait for the job's next tick.
      - alert: HighlanderJobSlow
        expr: max by (id) (highlander_problem{kind="run is slow"}) == 1
        for: 5m
        annotations:
          summary: "a run of {{ $labels.id }} takes far longer than usual"
          description: "`highlander status` shows the node and the usual duration. `highlander cron stop` ends the run."

      # It needs highlander_problem, too.
      - alert: HighlanderJobHeldUp
        expr: max by (id) (highlander_problem{kind=~"keeps skipping ticks|queued too long"}) == 1
        for: 10m
        annotations:
          summary: "{{ $labels.id }} keeps skipping ticks, or is queued"
          description: "`highlander status` names the run in its way."

      - alert: HighlanderJobClockAhead
        expr: min by (id) (highlander_cron_clock_ahead) > 0
        for: 5m
        annotations:
          summary: "{{ $labels.id }} does not run, because its last tick is in the future"
          description: "Correct the clocks, then use `highlander cron reset`."

      - alert: HighlanderCrontabNotReloaded
        expr: highlander_cron_reload_failed == 1
        for: 1m
        annotations:
          summary: "the crontab of {{ $labels.instance }} is bad or missing"
          description: "The old one is still running, but this replica would not start again. See its log."

      - alert: HighlanderCrontabCopiesDiffer
        expr: max by (id) (highlander_problem{kind="copies differ"}) == 1
        for: 15m # longer than a rollout
        annotations:
          summary: "the copies of the crontab {{ $labels.id }} have differed for 15 minutes"
          description: "A take-over would change its jobs. `highlander status` names the hosts."

      - alert: HighlanderCrontabUnread
        expr: max by (id) (highlander_problem{kind="unread crontab"}) == 1
        for: 15m
        annotations:
          summary: "a file with jobs is not read because of its name"
          description: "`highlander status` names the host and the file."

      - alert: HighlanderCrontabEmpty
        expr: max by (id) (highlander_problem{kind="empty crontab"}) == 1
        for: 15m
        annotations:
          summary: "a crontab has had no job for 15 minutes"
          description: "`highlander status` names it and its host."
