"""Uses queues through boto3 as applications do. Requests and responses must match SQS."""

import json
import os
import threading
import time

import boto3

sqs = boto3.client("sqs", endpoint_url=os.environ["SQS_URL"])
name = f"boto3-{sqs.meta.service_model.protocol}"


def receive(url, count, **options):
    """Receives until the requested number of messages has arrived."""
    messages = []
    end = time.monotonic() + 20
    while len(messages) < count:
        assert time.monotonic() < end, f"{len(messages)} of {count} messages came"
        answer = sqs.receive_message(
            QueueUrl=url, MaxNumberOfMessages=10, WaitTimeSeconds=2,
            AttributeNames=["All"], MessageAttributeNames=["All"], **options)
        messages += answer.get("Messages", [])
    return messages


def delete(url, messages):
    for message in messages:
        sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])


# A message with attributes.
url = sqs.create_queue(QueueName=name, Attributes={"VisibilityTimeout": "20"})["QueueUrl"]
assert sqs.get_queue_url(QueueName=name)["QueueUrl"] == url
attributes = {
    "color": {"DataType": "String", "StringValue": "blüe & <green>"},
    "size": {"DataType": "Number", "StringValue": "42"},
    "photo": {"DataType": "Binary", "BinaryValue": b"\x00\xff\x01"},
}
sent = sqs.send_message(QueueUrl=url, MessageBody="two\r\nlines <&>", MessageAttributes=attributes)
[message] = receive(url, 1)
assert message["Body"] == "two\r\nlines <&>"
assert message["MessageId"] == sent["MessageId"]
assert message["MessageAttributes"] == attributes, message["MessageAttributes"]
assert message["Attributes"]["ApproximateReceiveCount"] == "1"

# A released message is redelivered; a deleted one is not.
sqs.change_message_visibility(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"], VisibilityTimeout=0)
[message] = receive(url, 1)
assert message["Attributes"]["ApproximateReceiveCount"] == "2"
delete(url, [message, message])

# Partially rejected batches.
entries = [{"Id": f"n{i}", "MessageBody": str(i)} for i in range(9)]
answer = sqs.send_message_batch(QueueUrl=url, Entries=entries + [{"Id": "bad", "MessageBody": "\x01"}])
assert len(answer["Successful"]) == 9
assert [failed["Id"] for failed in answer["Failed"]] == ["bad"]
messages = receive(url, 9)
assert sorted(message["Body"] for message in messages) == [str(i) for i in range(9)]
answer = sqs.delete_message_batch(
    QueueUrl=url,
    Entries=[{"Id": str(i), "ReceiptHandle": m["ReceiptHandle"]} for i, m in enumerate(messages)])
assert len(answer["Successful"]) == 9

# A long poll returns when a message arrives, before its wait time is over.
threading.Timer(1, lambda: sqs.send_message(QueueUrl=url, MessageBody="late")).start()
begun = time.monotonic()
[message] = sqs.receive_message(QueueUrl=url, WaitTimeSeconds=20)["Messages"]
assert message["Body"] == "late" and time.monotonic() - begun < 20
delete(url, [message])

# A message that fails too often is dead-lettered, and a move task redrives it.
dead = sqs.create_queue(QueueName=f"{name}-dead")["QueueUrl"]
arn = sqs.get_queue_attributes(QueueUrl=dead, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
policy = json.dumps({"deadLetterTargetArn": arn, "maxReceiveCount": "1"})
sqs.set_queue_attributes(QueueUrl=url, Attributes={"RedrivePolicy": policy})
assert sqs.list_dead_letter_source_queues(QueueUrl=dead)["queueUrls"] == [url]
sent = sqs.send_message(QueueUrl=url, MessageBody="bad job")
receive(url, 1, VisibilityTimeout=0)
[message] = receive(dead, 1, VisibilityTimeout=0)
assert message["Body"] == "bad job" and message["MessageId"] == sent["MessageId"]
if hasattr(sqs, "start_message_move_task"):
    sqs.start_message_move_task(SourceArn=arn)
    [message] = receive(url, 1)
    assert message["Body"] == "bad job"

# Groups keep their order, and duplicates are dropped.
fifo = sqs.create_queue(
    QueueName=f"{name}.fifo", Attributes={"FifoQueue": "true", "ContentBasedDeduplication": "true"})["QueueUrl"]
for i in range(6):
    for _ in range(2):
        sqs.send_message(QueueUrl=fifo, MessageBody=str(i), MessageGroupId=f"group{i % 2}")
seen = []
while len(seen) < 6:
    messages = receive(fifo, 1)
    seen += [(m["Attributes"]["MessageGroupId"], m["Body"]) for m in messages]
    delete(fifo, messages)
assert sorted(seen) == [(f"group{i}", str(j)) for i in range(2) for j in range(i, 6, 2)], seen
for group in ("group0", "group1"):
    bodies = [body for one, body in seen if one == group]
    assert bodies == sorted(bodies), seen

# Errors have the names that programs catch.
sqs.tag_queue(QueueUrl=url, Tags={"team": "shop"})
assert sqs.list_queue_tags(QueueUrl=url)["Tags"] == {"team": "shop"}
for queue in (url, dead, fifo):
    sqs.delete_queue(QueueUrl=queue)
try:
    sqs.send_message(QueueUrl=url, MessageBody="nobody")
    raise AssertionError("A deleted queue takes messages")
except sqs.exceptions.QueueDoesNotExist:
    pass
print("done", boto3.__version__, sqs.meta.service_model.protocol)
