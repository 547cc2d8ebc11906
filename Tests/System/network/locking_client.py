"""A client that is never connected anew. It takes a lock of its own again and again, and prints the start and the token of each hold."""

import contextlib
import os
import time

import lockstep

with lockstep.connect() as client:
    while True:
        start = time.monotonic()
        # A fault may fail any call. The test checks that the holds continue afterwards.
        with contextlib.suppress(lockstep.LockstepError), client.lock(os.environ["LOCKSTEP_NAME"], timeout=5) as hold:
            print("hold", start, hold.token, flush=True)
        time.sleep(0.04)
