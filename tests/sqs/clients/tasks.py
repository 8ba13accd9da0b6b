"""Celery tasks. Run as a program, it submits the given number and waits until each has run once."""

import os
import sys
import time

from celery import Celery

app = Celery("tasks", broker=os.environ["SQS_URL"].replace("http://", "sqs://test:test@"))
app.conf.broker_transport_options = {
    "region": "us-east-1", "is_secure": False, "queue_name_prefix": "celery-", "wait_time_seconds": 2}
# SQS has no broadcast.
app.conf.worker_enable_remote_control = False


@app.task
def note(number):
    with open("done.txt", "a") as file:
        file.write(f"{number}\n")


if __name__ == "__main__":
    count = int(sys.argv[1])
    for number in range(count):
        note.delay(number)
    print("asked", flush=True)
    done = []
    while len(done) < count:
        time.sleep(0.2)
        if os.path.exists("done.txt"):
            with open("done.txt") as file:
                done = file.read().split()
    assert sorted(map(int, done)) == list(range(count)), f"{len(done)} of {count} tasks were done"
    print("done")
