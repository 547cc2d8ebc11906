"""A pipeline over HTTP. Nothing that arrives here is unpickled."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import dataclasses
import decimal
import enum
import hmac
import json
import math
import os
import socket
import time
import uuid
from collections.abc import AsyncIterator, Collection, Mapping
from typing import Any

from aiohttp import web

from ..calling import AsyncRemotePipeline
from ..errors import LockstepError, StageFailed
from .forking import say
from .parameters import Parameters
from .plan import Plan

_BODY_BYTES_MAX = 64 << 20
_STATUS = {"overloaded": 503, "timedOut": 504}


def _plain(value: Any) -> Any:
    """Returns a result with only the types that JSON has."""
    if isinstance(value, enum.Enum):
        return _plain(value.value)
    if isinstance(value, float):
        return value if math.isfinite(value) else None
    if value is None or isinstance(value, str | int):
        return value
    if isinstance(value, bytes | bytearray):
        return base64.b64encode(value).decode()
    if dataclasses.is_dataclass(value):
        return {field.name: _plain(getattr(value, field.name)) for field in dataclasses.fields(value)}
    if hasattr(value, "to_dict"):
        if not all(getattr(axis, "is_unique", True) for axis in getattr(value, "axes", ())):
            raise TypeError("a table has the same label twice, and JSON would keep only one of the entries")
        # The tables of pandas would lose their labels as lists.
        return _plain(value.to_dict())
    if hasattr(value, "tolist"):
        return _plain(value.tolist())
    if hasattr(value, "model_dump"):
        return _plain(value.model_dump(mode="json"))
    if isinstance(value, Mapping):
        entries = {_key(key): _plain(entry) for key, entry in value.items()}
        if len(entries) != len(value):
            raise TypeError("two keys of a dictionary are the same text in JSON")
        return entries
    if isinstance(value, list) and set(map(type, value)) == {float} and math.isfinite(sum(value)):
        # This is many times faster for the long rows of an array.
        return value
    if isinstance(value, Collection):
        return [_plain(element) for element in value]
    if hasattr(value, "isoformat"):
        return value.isoformat()
    if isinstance(value, uuid.UUID | decimal.Decimal | os.PathLike):
        return str(value)
    raise TypeError(f"JSON has no form for a {type(value).__name__}")


def _key(key: Any) -> str:
    plain = _plain(key)
    if isinstance(plain, list | dict):
        raise TypeError(f"a key in JSON cannot be a {type(key).__name__}")
    return plain if isinstance(plain, str) else json.dumps(plain)


def _error(status: int, code: str, message: str) -> web.Response:
    headers = {503: {"Retry-After": "1"}, 401: {"WWW-Authenticate": "Bearer"}, 405: {"Allow": "POST"}}.get(status)
    return web.json_response({"error": code, "message": message}, status=status, headers=headers)


class _Handler:
    def __init__(self, plan: Plan, pipeline: AsyncRemotePipeline[...]) -> None:
        self._plan, self._pipeline, self.open_requests = plan, pipeline, 0
        self._parameters = Parameters(plan.pipeline())

    async def explain(self, request: web.Request) -> web.Response:
        return _error(405, "invalid", "Send a POST request with a JSON object or a form, which has a field for each parameter.")

    async def health(self, request: web.Request) -> web.Response:
        if unloaded := self._plan.unloaded:
            return _error(503, "notReady", f"The stages {unloaded} are not loaded. The command's output has any error.")
        if self._plan.checks_without_quorum > 1:
            return _error(503, "notReady", "The member has no quorum. Start the missing members, or repair the network.")
        return web.json_response({"ready": True})

    async def call(self, request: web.Request) -> web.Response:
        self.open_requests += 1
        try:
            return await self._call(request)
        finally:
            self.open_requests -= 1

    async def _call(self, request: web.Request) -> web.Response:
        given = request.headers.get("Authorization", "").encode(errors="replace")
        if self._plan.token and not hmac.compare_digest(given, f"Bearer {self._plan.token}".encode()):
            return _error(401, "unauthorized", "The request lacks the right token. Send the header `Authorization: Bearer TOKEN`.")
        try:
            pipeline = self._pipeline.within(min(float(request.headers.get("Lockstep-Timeout", "inf")), self._plan.timeout))
        except ValueError:
            return _error(400, "invalid", "The header Lockstep-Timeout must be a positive number of seconds.")
        try:
            arguments = self._plan.pipeline().arguments(**await self._arguments(request))
        except (ValueError, TypeError, LookupError, RecursionError) as error:
            return _error(400, "invalid", f"The request does not fit the parameters {list(self._parameters.annotations)}: {error}")
        except web.HTTPRequestEntityTooLarge:
            return _error(413, "invalid", f"The request has more than {_BODY_BYTES_MAX} bytes. Call the pipeline from Python.")
        try:
            result = await pipeline(*arguments)
        except LockstepError as error:
            if isinstance(error, StageFailed):
                say("\n".join([str(error), *getattr(error, "__notes__", [])]))
            return _error(_STATUS.get(error.code, 500), error.code, str(error))
        if isinstance(result, bytes | bytearray):
            return web.Response(body=result, content_type="application/octet-stream")
        try:
            return web.Response(text=json.dumps(_plain(result)) + "\n", content_type="application/json")
        except (TypeError, RecursionError) as error:
            return _error(500, "invalid", f"The result cannot be sent: {error}. Return plain data from the last stage.")

    async def _arguments(self, request: web.Request) -> Mapping[str, Any]:
        if request.query_string and (misplaced := self._parameters.annotations.keys() & request.query.keys()):
            raise TypeError(f"{sorted(misplaced)} must be in the body, and not in the URL")
        if request.content_type == "application/json":
            return self._parameters.from_json(await request.read())
        if request.content_type not in ("multipart/form-data", "application/x-www-form-urlencoded"):
            raise TypeError("its Content-Type must be application/json, or that of a form")
        fields: dict[str, list[str | bytes]] = {}
        for name, field in (await request.post()).items():
            if isinstance(field, web.FileField):
                with field.file:
                    field = field.file.read()
            fields.setdefault(name, []).append(field if isinstance(field, str) else bytes(field))
        return self._parameters.from_form(fields)


@contextlib.asynccontextmanager
async def serving(plan: Plan, pipeline: AsyncRemotePipeline[...], listener: socket.socket) -> AsyncIterator[None]:
    """Serves during the `with` statement, and answers the open requests at its end."""
    handler, application = _Handler(plan, pipeline), web.Application(client_max_size=_BODY_BYTES_MAX)
    application.add_routes([web.post("/", handler.call), web.get("/", handler.explain), web.get("/health", handler.health)])
    runner = web.AppRunner(application, access_log=None, handler_cancellation=True, shutdown_timeout=2)
    await runner.setup()
    site = web.SockSite(runner, listener.dup(), ssl_context=plan.tls, backlog=4096)
    await site.start()
    try:
        yield
    finally:
        await site.stop()
        if plan.is_ending[0]:
            listener.shutdown(socket.SHUT_RDWR)
        # `cleanup` would drop the rest of a body that is still arriving.
        deadline = time.monotonic() + plan.timeout
        while handler.open_requests and time.monotonic() < deadline:
            await asyncio.sleep(0.01)
        await runner.cleanup()
