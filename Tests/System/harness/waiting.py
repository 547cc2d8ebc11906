"""Waits with a deadline, and steps that repeat in a thread."""

import concurrent.futures
import contextlib
import threading
import time


def until(condition, text="the condition is true", seconds=90, interval=0.05):
    """Returns the first true result of `condition`. `text` describes the condition, or is a function that describes it after a failure."""
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        if time.monotonic() >= deadline:
            description = text() if callable(text) else text
            raise AssertionError(f"This has not happened within {seconds} seconds: {description}.")
        time.sleep(interval)
    return result


@contextlib.contextmanager
def repeating(step, pause):
    """Calls a function again and again in a thread, for a `with` block. An error of the function is raised at the end of the block."""
    has_ended = threading.Event()

    def repeat():
        while not has_ended.is_set():
            step()
            has_ended.wait(pause)

    with concurrent.futures.ThreadPoolExecutor(1) as executor:
        outcome = executor.submit(repeat)
        try:
            yield
        finally:
            has_ended.set()
    outcome.result()
