"""Sends to and receives from a FIFO queue with boto3 until SIGTERM. Each group must arrive in order."""

import os
import signal
import threading

import boto3

url = os.environ["SQS_URL"]
GROUPS = 5
sent = [0] * GROUPS
seen = [0] * GROUPS
is_ending = threading.Event()
faults = []


def client():
    return boto3.client("sqs", endpoint_url=url)


queue = client().create_queue(
    QueueName="load.fifo", Attributes={"FifoQueue": "true", "ContentBasedDeduplication": "true"})["QueueUrl"]


def send():
    sqs = client()
    while not is_ending.is_set():
        for group in range(GROUPS):
            sqs.send_message(QueueUrl=queue, MessageBody=f"{group} {sent[group]}", MessageGroupId=str(group))
            sent[group] += 1
        is_ending.wait(0.1)


def receive():
    sqs = client()
    while not is_ending.is_set() or seen != sent:
        answer = sqs.receive_message(QueueUrl=queue, MaxNumberOfMessages=10, WaitTimeSeconds=1)
        for message in answer.get("Messages", []):
            group, number = map(int, message["Body"].split())
            # A message whose deletion got no response may be redelivered.
            if number > seen[group]:
                raise AssertionError(f"{number} of group {group} came before {seen[group]}")
            seen[group] = max(seen[group], number + 1)
            sqs.delete_message(QueueUrl=queue, ReceiptHandle=message["ReceiptHandle"])
        print(sum(seen), flush=True)


def guarded(work):
    try:
        work()
    except BaseException as error:  # noqa: B902
        faults.append(error)
        print(f"fault {error!r}", flush=True)
        os._exit(1)


signal.signal(signal.SIGTERM, lambda *_: is_ending.set())
threads = [threading.Thread(target=guarded, args=(work,)) for work in (send, receive)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
print(f"done {sum(sent)}")
