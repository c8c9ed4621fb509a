# Each alert fires for the node "bad", not too early, and not for the near miss "good".
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="pagi", instance="bad"}', values: '1 0x30'}
      - {series: 'up{job="pagi", instance="good"}', values: '1 0 1x30'}
      - {series: 'up{job="printer", instance="good"}', values: '0x30'}
    alert_rule_test:
      - {alertname: PagiNodeDown, eval_time: 1m, exp_alerts: []}
      - alertname: PagiNodeDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: pagi, instance: bad, severity: critical}
            exp_annotations:
              summary: bad does not answer
              description: "Run `pagi doctor` there. If the node is well, check its address in prometheus.yml."

  - interval: 1m
    input_series:
      - {series: 'pagi_uptime_seconds{job="pagi", instance="bad"}', values: '50 40 30 20'}
      - {series: 'pagi_uptime_seconds{job="pagi", instance="good"}', values: '50 10+60x30'}
    alert_rule_test:
      - {alertname: PagiNodeRestarting, eval_time: 2m, exp_alerts: []}
      - alertname: PagiNodeRestarting
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: pagi, instance: bad, severity: warning}
            exp_annotations:
              summary: bad keeps restarting
              description: "The node's log says why it ended."

  - interval: 1m
    input_series:
      - {series: 'pagi_swarm_connected{job="pagi", instance="bad"}', values: '2 0x30'}
      - {series: 'pagi_swarm_connected{job="pagi", instance="good"}', values: '0x30'}
    alert_rule_test:
      - {alertname: PagiNodeIsolated, eval_time: 10m, exp_alerts: []}
      - alertname: PagiNodeIsolated
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: pagi, instance: bad, severity: warning}
            exp_annotations:
              summary: bad lost all its peers
              description: "If the other machines are on, run `pagi doctor` there."

  - interval: 1m
    input_series:
      - {series: 'pagi_mo_term{job="pagi", instance="bad"}', values: '1 0x30'}
      - {series: 'pagi_mo_term{job="pagi", instance="good"}', values: '1 0 2x30'}
    alert_rule_test:
      - {alertname: PagiNoOrchestrator, eval_time: 5m, exp_alerts: []}
      - alertname: PagiNoOrchestrator
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: pagi, instance: bad, severity: warning}
            exp_annotations:
              summary: bad knows no Master Orchestrator
              description: "New lessons wait until one is elected. Run `pagi doctor` there."

  - interval: 1m
    input_series:
      - {series: 'pagi_playbook_heads{job="pagi", instance="bad"}', values: '2x30'}
      - {series: 'pagi_playbook_heads{job="pagi", instance="good"}', values: '2 2 1x30'}
    alert_rule_test:
      - {alertname: PagiPlaybookForked, eval_time: 14m, exp_alerts: []}
      - alertname: PagiPlaybookForked
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: pagi, instance: bad, severity: warning}
            exp_annotations:
              summary: bad has a playbook fork that nobody merges
              description: "See `pagi playbook log`."

  - interval: 1m
    input_series:
      - {series: 'pagi_tool_errors_total{job="pagi", instance="bad"}', values: '0+1x30'}
      - {series: 'pagi_tool_errors_total{job="pagi", instance="good"}', values: '0+1x30'}
      - {series: 'pagi_tool_calls_total{job="pagi", instance="bad"}', values: '0+1x30'}
      - {series: 'pagi_tool_calls_total{job="pagi", instance="good"}', values: '0+10x30'}
    alert_rule_test:
      - {alertname: PagiToolsFailing, eval_time: 8m, exp_alerts: []}
      - alertname: PagiToolsFailing
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: pagi, instance: bad, severity: warning}
            exp_annotations:
              summary: bad fails most tool calls
              description: "`pagi audit` shows which."

  - interval: 1m
    input_series:
      - {series: 'pagi_schedule_failures_total{job="pagi", instance="bad"}', values: '0 0 1'}
      - {series: 'pagi_schedule_failures_total{job="pagi", instance="good"}', values: '4 4 0'}
    alert_rule_test:
      - {alertname: PagiScheduleFailed, eval_time: 1m, exp_alerts: []}
      - alertname: PagiScheduleFailed
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: pagi, instance: bad, severity: warning}
            exp_annotations:
              summary: bad had a scheduled run fail
              description: "See `pagi schedule runs`."

  - interval: 1m
    input_series:
      - {series: 'pagi_tokens_total{job="pagi", instance="bad"}', values: '0+100000x30'}
      - {series: 'pagi_tokens_total{job="pagi", instance="good"}', values: '5000000+1000x30'}
    alert_rule_test:
      - {alertname: PagiTokenUseHigh, eval_time: 9m, exp_alerts: []}
      - alertname: PagiTokenUseHigh
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: pagi, instance: bad, severity: warning}
            exp_annotations:
              summary: bad used over a million tokens in an hour
              description: "Look for a goal that runs too often in `pagi schedule list`."

  - interval: 1m
    input_series:
      - {series: 'pagi_swarm_memory_bytes{job="pagi", instance="bad"}', values: '95x30'}
      - {series: 'pagi_swarm_memory_bytes{job="pagi", instance="good"}', values: '85x30'}
      - {series: 'pagi_swarm_limit_max_memory_bytes{job="pagi", instance="bad"}', values: '100x30'}
      - {series: 'pagi_swarm_limit_max_memory_bytes{job="pagi", instance="good"}', values: '100x30'}
    alert_rule_test:
      - {alertname: PagiMemoryHigh, eval_time: 9m, exp_alerts: []}
      - alertname: PagiMemoryHigh
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: pagi, instance: bad, severity: warning}
            exp_annotations:
              summary: bad is near its memory limit
              description: "Above it the node refuses connections. Raise `max_memory_mib` in config.toml."
