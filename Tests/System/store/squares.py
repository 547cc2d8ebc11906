"""An application of Celery. A worker gets the address of the store in STORE_URL."""

import os

import celery

app = celery.Celery("squares", broker=os.environ.get("STORE_URL"), backend=os.environ.get("STORE_URL"))
app.conf.broker_transport_options = app.conf.result_backend_transport_options = {"master_name": "mymaster"}
app.conf.result_backend_always_retry = True


@app.task(name="square")
def square(number):
    return number * number
