"""A Celery worker with an exclusive control queue. Run as a program, it checks the worker."""

import os
import sys
import time

from celery import Celery

app = Celery("failover_tasks", broker=os.environ["AMQP_URLS"].split())
app.conf.control_queue_exclusive = True


@app.task
def report(text):
    print(text, flush=True)


if __name__ == "__main__":
    # A broadcast is lost until the worker has declared its control queue again.
    deadline = time.monotonic() + 60
    while not app.control.ping(timeout=1, limit=1):
        assert time.monotonic() < deadline, "The worker does not answer"
    # The worker holds these unacked. They exceed its prefetch of 4, which it raises for each.
    for _ in range(6):
        report.apply_async(("too early",), countdown=600)
    report.delay(sys.argv[1])
