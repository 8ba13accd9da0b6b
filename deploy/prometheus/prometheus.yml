# Scrapes a FlowMQ cluster of any size. Put this file beside alerts.yml.
# It needs the cluster's ca.pem, and a token from: flowmq user add prometheus --allow monitor
global:
  scrape_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: flowmq
    scheme: https
    tls_config: &tls { ca_file: /etc/prometheus/flowmq-ca.pem }
    authorization: &token { credentials_file: /etc/prometheus/flowmq-token }
    # Any node lists all nodes. Name several, so that discovery survives the loss of one.
    http_sd_configs: &nodes
      - url: https://10.0.0.1:7401/metrics/targets
        tls_config: *tls
        authorization: *token
      - url: https://10.0.0.2:7401/metrics/targets
        tls_config: *tls
        authorization: *token
      - url: https://10.0.0.3:7401/metrics/targets
        tls_config: *tls
        authorization: *token

  # Per-queue and per-topic metrics. The Grafana dashboard expects this job's name to start with the name of the job above.
  - job_name: flowmq-queues
    scheme: https
    tls_config: *tls
    authorization: *token
    metrics_path: /metrics/detailed
    params:
      queue: ["orders", "mail.*"]
      topic: ["*"]
    http_sd_configs: *nodes
