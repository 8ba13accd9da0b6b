"""Celery tasks. Run as a program, it uses results, countdowns, retries and `inspect`."""

import os
import time

from celery import Celery

app = Celery("tasks", broker=os.environ["AMQP_URL"], backend="rpc://")


@app.task
def add(a, b):
    return a + b


@app.task(bind=True)
def flaky(self):
    if self.request.retries < 2:
        raise self.retry(countdown=0.1)
    return self.request.retries


if __name__ == "__main__":
    results = [add.delay(number, 1) for number in range(100)]
    assert [result.get(timeout=60) for result in results] == list(range(1, 101))

    # The worker holds these unacked. They exceed its prefetch of 8, which it raises for each.
    for _ in range(12):
        add.apply_async((0, 0), countdown=600)
    start = time.monotonic()
    assert add.apply_async((1, 2), countdown=1).get(timeout=20) == 3
    assert time.monotonic() - start >= 1
    assert flaky.delay().get(timeout=20) == 2

    inspect = app.control.inspect(timeout=10, limit=1)
    assert list(inspect.ping().values()) == [{"ok": "pong"}]
    assert [len(tasks) for tasks in inspect.scheduled().values()] == [12]
    print("done")
