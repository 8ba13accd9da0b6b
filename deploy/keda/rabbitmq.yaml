# Scales the Deployment `worker` with the waiting and running jobs of the queue `orders`, without
# Prometheus. The Secret `flowmq-keda` has its credentials. See docs/operations/kubernetes.md#autoscaling-workers-with-keda.
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: flowmq
spec:
  secretTargetRef:
    - { parameter: username, name: flowmq-keda, key: username }
    - { parameter: password, name: flowmq-keda, key: password }
    - { parameter: tls, name: flowmq-keda, key: tls }
    - { parameter: ca, name: flowmq-keda, key: ca }
---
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
    - type: rabbitmq
      authenticationRef:
        name: flowmq
      metadata:
        # Over AMQP, the scaler cannot see running jobs, and stops busy workers.
        protocol: http
        # For a cluster without TLS, use http://, and remove `tls` and `ca` above.
        host: https://flowmq-client.default.svc:7401
        vhostName: /
        queueName: orders
        # The rate modes stop busy workers, or never reach zero.
        mode: QueueLength
        # Jobs per pod.
        value: "10"
