"""The process that is the member of the cluster, passes on the dispatcher's orders, and serves HTTP."""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import os
import signal
from array import array

from .. import wire
from .._library import library
from .._operations import finish, run_async
from ..errors import LockstepError
from ..processes import AsyncClient, AsyncMember, connect_async, join_async
from .forking import say
from .plan import Plan


async def serve_front(plan: Plan) -> None:
    """Runs until SIGUSR1, and then until the open HTTP requests have their answers."""
    async with contextlib.AsyncExitStack() as stack:
        if task := asyncio.current_task():
            asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, task.cancel)
        # The cancellation is that signal, and so is the regular end.
        stack.enter_context(contextlib.suppress(asyncio.CancelledError))
        member = None
        if plan.member is not None:
            member = await stack.enter_async_context(await join_async(plan.cluster, **plan.member))
        client = await stack.enter_async_context(await connect_async(plan.cluster))
        if member is not None:
            stack.callback(asyncio.create_task(_end_without_quorum(plan, member, client)).cancel)
        if plan.listener:
            from .http import serving

            await stack.enter_async_context(serving(plan, client.pipeline(plan.pipeline()), plan.listener))
        await _follow_orders(plan, client)


async def _end_without_quorum(plan: Plan, member: AsyncMember, client: AsyncClient) -> None:
    """Ends this process, which the command starts again. A member without a disk cannot regain its quorum from restarted members."""
    is_excluded = False
    # An excluded member of a working cluster returns by itself, and a restart would not shorten its quarantine.
    while plan.checks_without_quorum < 10 or (is_excluded and await _reaches_quorum(client)):
        await asyncio.sleep(1)
        try:
            await asyncio.wait_for(member.leader("serve"), 1)
            plan.checks_without_quorum = 0
            is_excluded = False
        except (LockstepError, TimeoutError) as error:
            is_excluded = is_excluded or (isinstance(error, LockstepError) and error.code == "excluded")
            plan.checks_without_quorum += 1
    say("The member has lost its quorum. It starts again, so that it can found a new cluster with members that have restarted.")
    os._exit(1)


async def _reaches_quorum(client: AsyncClient) -> bool:
    try:
        await asyncio.wait_for(client.leader("serve"), 5)
    except (LockstepError, TimeoutError):
        return False
    return True


async def _follow_orders(plan: Plan, client: AsyncClient) -> None:
    stages = (ctypes.c_size_t * len(plan.stages))(*plan.stages)
    launcher = library().lockstep_launcher(client._handle, plan.pipeline()._graph(plan.version), stages, len(stages), plan.launcher)
    await run_async(finish(launcher))
    while True:
        operation = library().lockstep_orders(launcher)
        for order in wire.decode((await run_async(finish(operation))).value):
            plan.wanted[order["stage"]] = order["count"]
            connected = plan.connected[order["stage"]]
            connected[:] = array("I", (order["connected"] + [0] * len(connected))[: len(connected)])
            # The pipe fills only while no fork server reads it, and the workers of a dead fork server have ended with it.
            with contextlib.suppress(BlockingIOError):
                os.write(plan.dismissals[order["stage"]][1], array("i", order["dismissed"]))
        plan.has_joined[0] = 1
