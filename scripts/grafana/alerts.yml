# Prometheus alert rules. After a change: promtool test rules alerts_test.yml
groups:
  - name: pagi
    rules:
      - alert: PagiNodeDown
        expr: up{job="pagi"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "Run `pagi doctor` there. If the node is well, check its address in prometheus.yml."

      - alert: PagiNodeRestarting
        expr: resets(pagi_uptime_seconds[15m]) >= 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps restarting"
          description: "The node's log says why it ended."

      - alert: PagiNodeIsolated
        expr: pagi_swarm_connected == 0 and max_over_time(pagi_swarm_connected[1d]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lost all its peers"
          description: "If the other machines are on, run `pagi doctor` there."

      - alert: PagiNoOrchestrator
        expr: pagi_mo_term == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} knows no Master Orchestrator"
          description: "New lessons wait until one is elected. Run `pagi doctor` there."

      - alert: PagiPlaybookForked
        expr: pagi_playbook_heads > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a playbook fork that nobody merges"
          description: "See `pagi playbook log`."

      - alert: PagiToolsFailing
        expr: increase(pagi_tool_errors_total[15m]) >= 5
          and rate(pagi_tool_errors_total[15m]) / rate(pagi_tool_calls_total[15m]) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} fails most tool calls"
          description: "`pagi audit` shows which."

      - alert: PagiScheduleFailed
        expr: increase(pagi_schedule_failures_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} had a scheduled run fail"
          description: "See `pagi schedule runs`."

      - alert: PagiTokenUseHigh
        expr: increase(pagi_tokens_total[1h]) > 1000000
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} used over a million tokens in an hour"
          description: "Look for a goal that runs too often in `pagi schedule list`."

      - alert: PagiMemoryHigh
        expr: pagi_swarm_memory_bytes / pagi_swarm_limit_max_memory_bytes > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is near its memory limit"
          description: "Above it the node refuses connections. Raise `max_memory_mib` in config.toml."
