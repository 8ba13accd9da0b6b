"""12 concurrent calls to a service that calls another one, with kombu as Nameko 2.14.1 uses it.

Nameko is in neither conda-forge nor Debian. Its `QueueConsumer` consumes a service's requests and
replies on one channel, calls `qos()` with `max_workers` for each consumer, and acks a request after
its response. This program uses callbacks in place of Nameko's green threads.
"""

import os
import threading
import uuid

from kombu import Connection, Exchange, Queue
from kombu.mixins import ConsumerMixin
from kombu.pools import producers

MAX_WORKERS = 10
CALLS = 12
URL = os.environ["AMQP_URL"]
RPC = Exchange("nameko-rpc", durable=True, type="topic")
CONFIRMED = Connection(URL, transport_options={"confirm_publish": True})


def publish(body, **options):
    with producers[CONFIRMED].acquire(block=True) as producer:
        producer.publish(body, exchange=RPC, serializer="json", **options)


class Service(ConsumerMixin):
    def __init__(self, name, handle):
        self.connection = Connection(URL, heartbeat=60)
        self.handle = handle
        self.reply_key = str(uuid.uuid4())
        self.requests = Queue(f"rpc-{name}", RPC, f"{name}.*", durable=True)
        self.replies = Queue(
            f"rpc.reply-{name}-{self.reply_key}",
            RPC,
            self.reply_key,
            queue_arguments={"x-expires": 300_000},
        )
        self.callbacks = {}
        self.ready = threading.Event()
        threading.Thread(target=self.run, daemon=True).start()
        assert self.ready.wait(60)

    def get_consumers(self, consumer_class, channel):
        consumers = []
        for queue, callback in [(self.requests, self.on_request), (self.replies, self.on_reply)]:
            consumers.append(consumer_class(queues=[queue], callbacks=[callback], accept=["json"]))
            consumers[-1].qos(prefetch_count=MAX_WORKERS)
        return consumers

    def on_consume_ready(self, *args, **kwargs):
        self.ready.set()

    def call(self, method, value, callback):
        call_id = str(uuid.uuid4())
        self.callbacks[call_id] = callback
        options = {"mandatory": True, "reply_to": self.reply_key, "correlation_id": call_id}
        publish({"args": [value], "kwargs": {}}, routing_key=method, **options)

    def on_request(self, body, message):
        def respond(result):
            publish(
                {"result": result, "error": None},
                routing_key=message.properties["reply_to"],
                correlation_id=message.properties["correlation_id"],
            )
            message.ack()

        self.handle(body["args"][0], respond)

    def on_reply(self, body, message):
        message.ack()
        self.callbacks.pop(message.properties["correlation_id"])(body["result"])


all_waiting = threading.Event()
results = []
finished = threading.Event()


def double(value, respond):
    # A slow service: every worker of the outer service is busy before the first reply.
    assert all_waiting.wait(60)
    respond(2 * value)


def forward(value, respond):
    outer.call("inner.double", value, respond)
    if len(outer.callbacks) == MAX_WORKERS:
        all_waiting.set()


def collect(result):
    results.append(result)
    if len(results) == CALLS:
        finished.set()


inner = Service("inner", double)
outer = Service("outer", forward)
caller = Service("caller", None)
for number in range(CALLS):
    caller.call("outer.forward", number, collect)
assert finished.wait(60), f"{len(results)} of {CALLS} calls were answered"
assert sorted(results) == [2 * number for number in range(CALLS)]
print("done")
