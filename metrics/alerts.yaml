# Rules for Prometheus. {{ $labels.id }} is the id of the child.
groups:
  - name: highlander
    rules:
      - alert: HighlanderWorkNotDone
        # Without the label kind, which may change while the work is not being done.
        expr: max by (id) (highlander_problem{severity="error"}) == 1
        for: 5m
        annotations:
          summary: "{{ $labels.id }} has had an error for five minutes"
          description: "`highlander status` says why."

      - alert: HighlanderRunsNowhere
        # A child that is done runs nowhere, while its node keeps the lease.
        expr: sum by (id) (highlander_running) == 0 unless max by (id) (highlander_done) == 1
        for: 1m
        annotations:
          summary: "{{ $labels.id }} has run nowhere for a minute"
          description: "The replicas are up, and none runs it. Look for `server unavailable` or `child failed` in their logs."

      # When all replicas are gone, so are their metrics. The last hour knows which ids there were.
      # So the alert resolves after an hour, even if no replica has returned.
      - alert: HighlanderReplicasGone
        expr: group by (id) (last_over_time(highlander_running[1h])) unless group by (id) (highlander_running)
        for: 1m
        annotations:
          summary: "no replica of {{ $labels.id }} has been there for a minute"

      - alert: HighlanderRunsTwice
        expr: sum by (id) (highlander_running) > 1
        for: 2m # Prometheus shows a pod that is gone for a minute
        annotations:
          summary: "{{ $labels.id }} runs on {{ $value }} nodes at once"
          description: "A netsplit of an embedded cluster, or a child that ignores its context."

      # A deploy moves an id up to once per host, so two deploys on three hosts make six moves. Fewer
      # moves count if the id keeps returning to processes that have had it, which a deploy replaces.
      - alert: HighlanderFlaps
        expr: >
          changes(max by (id) (highlander_holder_since_timestamp_seconds)[15m:15s]) > 6
          or (changes(max by (id) (highlander_holder_since_timestamp_seconds)[15m:15s]) >= 4
          and sum by (id) (increase(clamp_min(highlander_holder_changes_total - 1, 0)[15m:15s])) >= 3)
        annotations:
          summary: "{{ $labels.id }} has moved {{ $value }} times in 15 minutes"

      # The counters are for programs without highlander_problem, and miss slow failures. They are
      # summed because a child that fails everywhere moves from node to node.
      - alert: HighlanderCrashLoop
        expr: >
          max by (id) (highlander_problem{kind="crash loop"}) == 1
          or (sum by (id) (increase(highlander_failures_total[10m])) >= 5 and sum by (id) (increase(highlander_failures_total[3m])) > 0)
        for: 4m # longer than the short range, so that one burst of failures does not fire
        annotations:
          summary: "{{ $labels.id }} keeps failing"
          description: "Look for `child failed` in the logs of its replicas."

      - alert: HighlanderHealthChecksFail
        expr: sum by (id) (increase(highlander_health_check_failures_total[15m])) >= 5
        annotations:
          summary: "{{ $labels.id }} has failed five or more health checks in 15 minutes"

      - alert: HighlanderUnhealthy
        expr: sum by (id) (increase(highlander_unhealthy_total[15m])) > 0
        annotations:
          summary: "{{ $labels.id }} was stopped as unhealthy in the last 15 minutes"

      - alert: HighlanderHung
        expr: highlander_hung == 1
        for: 1m
        annotations:
          summary: "{{ $labels.id }} is unhealthy on {{ $labels.instance }} and does not stop"
          description: "No other node can take over while it keeps the lease. Restart that process."

      - alert: HighlanderIneligible
        expr: highlander_ineligible == 1
        for: 15m
        annotations:
          summary: "{{ $labels.instance }} has been unable to run {{ $labels.id }} for 15 minutes"

      - alert: HighlanderTwoPrograms
        expr: max by (id) (highlander_problem{kind="two programs"}) == 1
        for: 10m
        annotations:
          summary: "two programs use the id {{ $labels.id }}, and only one of them runs"

      - alert: HighlanderNoSpareHost
        expr: max(highlander_problem{kind="no spare host"}) == 1
        for: 10m # longer than a reboot
        annotations:
          summary: "the embedded cluster cannot lose another host"

      # As client-go's leader election has it, for dashboards that know it.
      - record: leader_election_master_status
        expr: label_replace(highlander_running, "name", "$1", "id", "(.+)")
