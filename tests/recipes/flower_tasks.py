"""A Celery task that never ends. Run as a program, it submits the task a number of times."""

import os
import sys
import threading

from celery import Celery

app = Celery("flower_tasks", broker=os.environ["AMQP_URL"])


@app.task(name="block", acks_late=True)
def block():
    threading.Event().wait()


if __name__ == "__main__":
    app.conf.broker_transport_options = {"confirm_publish": True}
    for _ in range(int(sys.argv[1])):
        block.delay()
