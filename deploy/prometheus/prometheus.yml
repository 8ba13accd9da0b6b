# Scrapes a FlowMQ cluster of any size. Put this file beside alerts.yml.
global:
  scrape_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: flowmq
    # Any node lists all nodes. Name several, so that discovery survives the loss of one.
    http_sd_configs: &nodes
      - url: http://10.0.0.1:7401/metrics/targets
      - url: http://10.0.0.2:7401/metrics/targets
      - url: http://10.0.0.3:7401/metrics/targets
    # With users (flowmq user add prometheus --allow monitor), add this to both jobs and to each URL:
    # authorization: { type: Bearer, credentials_file: /etc/prometheus/flowmq-token }
    # With TLS, use https in the URLs, add `scheme: https` to both jobs, and add this in the same places:
    # tls_config: { ca_file: /etc/prometheus/flowmq-ca.pem }

  # Per-queue and per-topic metrics. The Grafana dashboard expects this job's name to start with the name of the job above.
  - job_name: flowmq-queues
    metrics_path: /metrics/detailed
    params:
      queue: ["orders", "mail.*"]
      topic: ["*"]
    http_sd_configs: *nodes
