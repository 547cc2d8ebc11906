"""The process that is the member of the cluster. It has none of the user's code, and so outlasts the releases."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal

from .._forking import say
from ..errors import LockstepError
from ..processes import connect_async, join_async
from .plan import Host

_CHECKS_WITHOUT_QUORUM_MAX = 10


async def serve_member(host: Host) -> None:
    """Runs until SIGUSR1, or until the quorum is lost. A member without a disk cannot regain its quorum from restarted members."""
    if task := asyncio.current_task():
        asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, task.cancel)
    checks = host.checks_without_quorum
    # The cancellation is that signal, and so is the regular end.
    with contextlib.suppress(asyncio.CancelledError):
        async with await join_async(host.cluster, **host.member or {}) as member:
            host.has_member[0] = 1
            checks[0] = 0
            is_excluded = False
            # An excluded member of a working cluster returns by itself, and a restart would not shorten its quarantine.
            while checks[0] < _CHECKS_WITHOUT_QUORUM_MAX or (is_excluded and await _reaches_quorum(host)):
                await asyncio.sleep(1)
                try:
                    await asyncio.wait_for(member.leader("serve"), 1)
                    checks[0] = 0
                    is_excluded = False
                except (LockstepError, TimeoutError) as error:
                    is_excluded = is_excluded or (isinstance(error, LockstepError) and error.code == "excluded")
                    checks[0] += 1
            say("The member has lost its quorum. It starts again, so that it can found a new cluster with members that have restarted.")
            os._exit(1)


async def _reaches_quorum(host: Host) -> bool:
    try:
        async with asyncio.timeout(5), await connect_async(host.cluster) as client:
            await client.leader("serve")
    except (LockstepError, TimeoutError):
        return False
    return True
