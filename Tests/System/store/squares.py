"""An application of Celery. A worker gets the address of the store in STORE_URL."""

import os

import celery

SENTINEL_OPTIONS = {"master_name": "mymaster", "sentinel_kwargs": {"password": "secret", "retry": None, "socket_timeout": 1}}

app = celery.Celery("squares", broker=os.environ.get("STORE_URL"), backend=os.environ.get("STORE_URL"))
app.conf.broker_transport_options = app.conf.result_backend_transport_options = SENTINEL_OPTIONS
app.conf.result_backend_always_retry = True


@app.task(name="square")
def square(number):
    return number * number
