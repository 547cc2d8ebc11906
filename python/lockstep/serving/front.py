"""The process of a release that passes on the dispatcher's orders, and serves HTTP."""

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
from ..processes import AsyncClient, connect_async
from .plan import Plan


async def serve_front(plan: Plan) -> None:
    """Runs until SIGUSR1, and then until the open HTTP requests have their answers."""
    async with contextlib.AsyncExitStack() as stack:
        if task := asyncio.current_task():
            asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, task.cancel)
        # The cancellation is that signal, and so is the regular end.
        stack.enter_context(contextlib.suppress(asyncio.CancelledError))
        while plan.host.member and not plan.host.has_member[0]:
            await asyncio.sleep(0.01)
        client = await stack.enter_async_context(await connect_async(plan.host.cluster))
        server = None
        if plan.host.listener:
            from .http import Server

            # This checks the parameters, before any worker of the release starts.
            server = Server(plan, client)
        orders = asyncio.create_task(_follow_orders(plan, client))
        stack.callback(orders.cancel)
        while plan.is_update and not plan.is_serving[0] and not orders.done():
            await asyncio.sleep(0.01)
        if server and not orders.done():
            await stack.enter_async_context(server.serving())
        try:
            await asyncio.shield(orders)
        finally:
            # A replaced release ends its launcher before it drains, so that the dispatcher prefers any other version.
            if not plan.host.is_ending[0]:
                orders.cancel()


async def _follow_orders(plan: Plan, client: AsyncClient) -> None:
    stages = (ctypes.c_size_t * len(plan.stages))(*plan.stages)
    launcher = library().lockstep_launcher(client._handle, plan.graph(), stages, len(stages), plan.launcher)
    await run_async(finish(launcher))
    while True:
        operation = library().lockstep_orders(launcher)
        orders = wire.decode((await run_async(finish(operation))).value)
        for order in orders["stages"]:
            plan.wanted[order["stage"]] = order["count"]
            connected = plan.connected[order["stage"]]
            connected[:] = array("I", (order["connected"] + [0] * len(connected))[: len(connected)])
            # The pipe fills only while no fork server reads it, and the workers of a dead fork server have ended with it.
            with contextlib.suppress(BlockingIOError):
                os.write(plan.dismissals[order["stage"]][1], array("i", order["dismissed"]))
        plan.is_complete[0] = orders["isReady"]
        plan.has_joined[0] = 1
