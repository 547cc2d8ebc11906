#!/usr/bin/env python3
"""Runs Celery, RQ, Django's cache and a cluster client on the store with their defaults, while another node is killed."""

import os
import pathlib
import subprocess
import sys
import threading

import celery
import django.conf
import django.core.cache
import redis
import rq

from harness import Store

URL = os.environ.get("STORE_URL")
app = celery.Celery("programs", broker=URL, backend=URL)


@app.task(name="square")
def square(number):
    return number * number


def use_celery(url):
    app.conf.update(broker_url=url, result_backend=url)
    worker = subprocess.Popen(
        [sys.executable, "-m", "celery", "--quiet", "--app", "programs", "worker", "--pool", "solo"],
        cwd=pathlib.Path(__file__).parent, env=os.environ | {"STORE_URL": url}, stderr=subprocess.DEVNULL)
    try:
        assert celery.group(square.s(number) for number in range(200))().get(90) == [number * number for number in range(200)]
        assert square.apply_async([7], countdown=1).get(90) == 49
    finally:
        worker.kill()
        worker.wait()


def use_rq(url):
    queue = rq.Queue(connection=redis.from_url(url))
    jobs = [queue.enqueue("operator.neg", number) for number in range(100)]
    jobs.append(queue.enqueue("operator.neg", 100, depends_on=jobs[-1]))
    rq.SimpleWorker([queue], connection=queue.connection).work(burst=True, logging_level="WARNING")
    assert [job.return_value() for job in jobs] == [-number for number in range(101)]


def use_django(url):
    django.conf.settings.configure(CACHES={"default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": url + "/1"}})
    cache = django.core.cache.cache
    cache.set_many({"visits": 0, "page": ["text"]}, timeout=100)
    assert [cache.incr("visits") for _ in range(1000)] == list(range(1, 1001))
    assert not cache.add("page", "other") and cache.get("page") == ["text"] and cache.clear() and cache.get("page") is None


def use_cluster_client(url):
    client = redis.RedisCluster.from_url(url)
    for number in range(300):
        assert client.set(f"key{number}", number) and client.eval("return redis.call('get', KEYS[1])", 1, f"key{number}") == b"%d" % number
    assert len(client.get_primaries()) == 3


if __name__ == "__main__":
    with Store() as store:
        for program in use_celery, use_rq, use_django:
            killer = threading.Timer(0.3, store.kill, [2])
            killer.start()
            program(f"redis://127.0.0.1:{store.ports[0]}")
            killer.join()
            store.start_all()
            print(program.__name__, "works")
    with Store("--shards", "6") as store:
        use_cluster_client(f"redis://127.0.0.1:{store.ports[0]}")
        print("use_cluster_client works")
