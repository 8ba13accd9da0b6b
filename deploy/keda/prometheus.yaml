# Scales the Deployment `worker` with the waiting and running jobs of the queue `orders`.
# Prometheus must scrape /metrics/detailed?queue=orders on every node. See docs/operations/kubernetes.md#autoscaling-workers-with-keda.
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: worker
spec:
  scaleTargetRef:
    name: worker
  minReplicaCount: 0
  maxReplicaCount: 20
  triggers:
    - type: prometheus
      metadata:
        serverAddress: http://prometheus.monitoring.svc:9090
        # Jobs per pod.
        threshold: "10"
        # An empty result is an error instead of zero, so an outage stops no worker.
        ignoreNullValues: "false"
        # Only a partition's leader reports its messages; `max` covers a failover between two
        # scrapes. Every replica reports the counter, so the second half empties the result while
        # a partition has no leader that Prometheus can reach.
        query: |
          sum(max by (partition) (
            flowmq_queue_messages_ready{queue="orders"} + flowmq_queue_messages_leased{queue="orders"}
          ))
          unless on () (
            flowmq_queue_messages_published_total{queue="orders"}
            unless on (partition) flowmq_queue_messages_ready{queue="orders"}
          )
