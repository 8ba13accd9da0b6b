# Scales the Deployment `worker` with the waiting and running jobs of the queue `orders`, without
# Prometheus. The Secret `flowmq-keda` has the keys `username` and `password`. See docs/AUTOSCALING.md.
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: flowmq
spec:
  secretTargetRef:
    - { parameter: username, name: flowmq-keda, key: username }
    - { parameter: password, name: flowmq-keda, key: password }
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
        # A secured cluster needs https://, and the parameters `tls: enable` and `ca` above.
        host: http://flowmq-client.default.svc:7401
        vhostName: /
        queueName: orders
        mode: QueueLength
        # Jobs per pod.
        value: "10"
