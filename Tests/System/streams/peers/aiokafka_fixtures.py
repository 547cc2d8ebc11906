"""Takes the place of the fixtures with which aiokafka's suite starts Kafka in a container. BROKER is the address to use instead."""

import asyncio
import os

import pytest


@pytest.fixture(scope="class")
def setup_test_class_serverless(request):
    with asyncio.Runner() as runner:
        request.cls.loop = runner.get_loop()
        yield


@pytest.fixture(scope="class")
def setup_test_class(request, setup_test_class_serverless):
    host, port = os.environ["BROKER"].split(":")
    for name, value in {"hosts": [os.environ["BROKER"]], "kafka_host": host, "kafka_port": int(port), "kafka_version": "2.8.1"}.items():
        setattr(request.cls, name, value)
