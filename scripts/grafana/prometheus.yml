# Scrapes the node on this machine. See docs/guide/monitoring.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: pagi # the dashboard and the alerts look for this name
    static_configs:
      # One entry for each node.
      - targets: ["127.0.0.1:8006"]
        labels: {instance: desktop}
