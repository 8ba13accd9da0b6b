"""Confirms, a full queue, priorities, a headers exchange, requeueing and channel errors."""

import os

import pika
from pika.exceptions import ChannelClosedByBroker, NackError, UnroutableError


def raises(kind, call):
    try:
        call()
    except kind as error:
        return error
    raise AssertionError(f"expected {kind.__name__}")


connection = pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"]))
channel = connection.channel()
channel.confirm_delivery()

limits = {"x-max-priority": 10, "x-max-length": 3, "x-overflow": "reject-publish"}
channel.queue_declare("pika", durable=True, arguments=limits)
channel.queue_bind("pika", "amq.headers", arguments={"x-match": "any", "kind": "pdf", "size": 3})


def publish(priority, **headers):
    properties = pika.BasicProperties(priority=priority, headers=headers)
    channel.basic_publish("amq.headers", "", str(priority), properties, mandatory=True)


raises(UnroutableError, lambda: publish(0, kind="png"))
publish(1, kind="pdf")
publish(9, size=3)
publish(10, kind="pdf", size=4)
raises(NackError, lambda: publish(5, kind="pdf"))
assert channel.queue_declare("pika", passive=True).method.message_count == 3

channel.basic_qos(prefetch_count=1)
seen = []
for method, _, body in channel.consume("pika"):
    seen.append((body, method.redelivered))
    if len(seen) == 1:
        channel.basic_nack(method.delivery_tag)
    else:
        channel.basic_ack(method.delivery_tag)
    if len(seen) == 4:
        break
channel.cancel()
assert seen == [(b"10", False), (b"10", True), (b"9", False), (b"1", False)], seen

for code, options in [(406, {"queue": "pika"}), (404, {"queue": "pika.none", "passive": True})]:
    error = raises(ChannelClosedByBroker, lambda: connection.channel().queue_declare(**options))
    assert error.reply_code == code, error

connection.close()
print("done")
