"""A Celery application. AMQP_URL is its only setting. It keeps the same logs as orders.mjs.

Run as a program, it sends the given number of tasks, or sends tasks until SIGTERM.
"""

import itertools
import os
import signal
import sys
import time
import uuid

from celery import Celery

app = Celery("tasks", broker=os.environ["AMQP_URL"])
app.conf.broker_transport_options = {"confirm_publish": True}
app.conf.task_acks_late = True
app.conf.worker_prefetch_multiplier = 32


def record(log, invoice):
    with open(log, "a") as file:
        file.write(f"{invoice}\n")


@app.task(bind=True, name="bill")
def bill(self, invoice, fails_once):
    if os.path.exists("slow"):
        time.sleep(0.5)
    # A retry is published to the exchange and routing key of its delivery.
    if fails_once and self.request.retries == 0:
        raise self.retry(countdown=1)
    record("received.log", invoice)


if __name__ == "__main__":
    stopped = []
    signal.signal(signal.SIGTERM, lambda *_: stopped.append(True))
    is_endless = len(sys.argv) == 1
    for number in itertools.count() if is_endless else range(int(sys.argv[1])):
        if stopped:
            break
        invoice = str(uuid.uuid4())
        bill.apply_async((invoice, number % 100 == 7), countdown=3 if number % 100 == 9 else None)
        record("confirmed.log", invoice)
        if number == 0:
            print("publishing", flush=True)
        if is_endless:
            time.sleep(0.2)
