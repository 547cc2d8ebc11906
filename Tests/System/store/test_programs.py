"""Runs Celery, RQ, Django's cache and a cluster client on the store, with their default settings."""

import sys
import threading
from pathlib import Path

import celery
import django.conf
import django.core.cache
import pytest
import redis
import rq

from harness.processes import interrupt_on_signals
from harness.store import Store
from store.squares import app, square


@pytest.fixture
def url(processes):
    """The address of one node. Another node is killed early in the test, and must serve again after the test."""
    store = processes.enter_context(Store())
    killer = threading.Timer(0.3, store.kill, [2])
    killer.start()
    yield f"redis://127.0.0.1:{store.ports[0]}"
    killer.join()
    store.start_all()


def test_celery_runs_its_tasks_while_a_node_is_killed(url, processes, tmp_path):
    app.conf.update(broker_url=url, result_backend=url)
    worker = [sys.executable, "-m", "celery", "--quiet", "--app", "squares", "worker", "--pool", "solo"]
    processes.start(worker, {"STORE_URL": url}, tmp_path / "worker.log", cwd=Path(__file__).parent)
    assert celery.group(square.s(number) for number in range(200))().get(90) == [number * number for number in range(200)]
    assert square.apply_async([7], countdown=1).get(90) == 49


def test_rq_runs_its_jobs_while_a_node_is_killed(url):
    queue = rq.Queue(connection=redis.from_url(url))
    jobs = [queue.enqueue("operator.neg", number) for number in range(100)]
    jobs.append(queue.enqueue("operator.neg", 100, depends_on=jobs[-1]))
    rq.SimpleWorker([queue], connection=queue.connection).work(burst=True, logging_level="WARNING")
    # The worker has installed handlers of its own.
    interrupt_on_signals()
    assert [job.return_value() for job in jobs] == [-number for number in range(101)]


def test_the_cache_of_django_works_while_a_node_is_killed(url):
    django.conf.settings.configure(CACHES={"default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": url + "/1"}})
    cache = django.core.cache.cache
    cache.set_many({"visits": 0, "page": ["text"]}, timeout=100)
    assert [cache.incr("visits") for _ in range(1000)] == list(range(1, 1001))
    assert not cache.add("page", "other")
    assert cache.get("page") == ["text"]
    assert cache.clear()
    assert cache.get("page") is None


def test_a_cluster_client_finds_all_nodes_and_reaches_all_shards():
    with Store("--exact-shards=6") as store:
        store.connect(0)("CONFIG", "SET", "cluster-enabled", "yes")
        client = redis.RedisCluster.from_url(f"redis://127.0.0.1:{store.ports[0]}")
        for number in range(300):
            assert client.set(f"key{number}", number)
            assert client.eval("return redis.call('get', KEYS[1])", 1, f"key{number}") == b"%d" % number
        assert len(client.get_primaries()) == 3
