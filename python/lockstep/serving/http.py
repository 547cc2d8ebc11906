"""A pipeline over HTTP. Nothing that arrives here is unpickled."""

from __future__ import annotations

import asyncio
import contextlib
import hmac
import json
import socket
import time
from collections.abc import AsyncIterator, Mapping
from typing import Any

from aiohttp import web

from .._forking import say
from ..calling import AsyncRemotePipeline, AsyncStream
from ..errors import LockstepError, StageFailed
from ..processes import AsyncClient
from . import openapi
from .parameters import Parameters
from .plan import Plan

_BODY_BYTES_MAX = 64 << 20
_STATUS = {"badInput": 400, "overloaded": 503, "timedOut": 504}
# The time for which a replaced front keeps idle connections. Closing a connection that its client is just using would fail a request.
_IDLE_GRACE_SECONDS = 5


def _error_json(code: str, message: str) -> bytes:
    return json.dumps({"error": {"code": code, "message": message}}).encode()


def _error(status: int, code: str, message: str) -> web.Response:
    headers = {503: {"Retry-After": "1"}, 401: {"WWW-Authenticate": "Bearer"}, 405: {"Allow": "POST"}}.get(status)
    return web.json_response(body=_error_json(code, message), status=status, headers=headers)


def _log(error: LockstepError) -> None:
    if isinstance(error, StageFailed):
        say("\n".join([str(error), *getattr(error, "__notes__", [])]))


class Server:
    """The HTTP server of one release."""

    def __init__(self, plan: Plan, client: AsyncClient) -> None:
        self._plan = plan
        self._host = plan.host
        self._parameters = Parameters(plan.pipeline())
        self._pipeline = AsyncRemotePipeline(client._handle, plan.pipeline())
        self._pipeline._demand.signature = plan.pipeline()._interface
        self._pipeline._demand.wants_plain_results = True
        self._open_requests = 0
        self._is_closing = False

    @contextlib.asynccontextmanager
    async def serving(self) -> AsyncIterator[None]:
        """Serves during the `with` statement, and answers the open requests at its end."""
        host = self._host
        assert host.listener
        application = web.Application(client_max_size=_BODY_BYTES_MAX)
        application.add_routes([web.get("/health", self.health), web.get("/openapi.json", self.describe)])
        for path in {"/", self._plan.pipeline().path}:
            application.add_routes([web.post(path, self.call), web.get(path, self.explain)])
        application.on_response_prepare.append(self._announce_close)
        runner = web.AppRunner(application, access_log=None, handler_cancellation=True, shutdown_timeout=2)
        await runner.setup()
        listener = host.listener.dup()
        await web.SockSite(runner, listener, ssl_context=host.tls, backlog=4096).start()
        try:
            yield
        finally:
            # Stopping the site would drop the connections that were just accepted, and `cleanup` the bodies that are still arriving.
            asyncio.get_running_loop().remove_reader(listener)
            self._is_closing = True
            if host.is_ending[0]:
                # The front of another release may have shut the port already.
                with contextlib.suppress(OSError):
                    listener.shutdown(socket.SHUT_RDWR)
            await self._drain(runner)
            await runner.cleanup()

    async def _drain(self, runner: web.AppRunner) -> None:
        start = time.monotonic()
        last_use = start
        while time.monotonic() < start + self._host.drain_timeout:
            await asyncio.sleep(0.1)
            if self._open_requests:
                last_use = time.monotonic()
                continue
            expects_requests = runner.server and runner.server.connections and not self._host.is_ending[0]
            if not expects_requests or time.monotonic() > last_use + _IDLE_GRACE_SECONDS:
                return

    async def _announce_close(self, request: web.Request, response: web.StreamResponse) -> None:
        if self._is_closing:
            response.force_close()
            response.headers["Connection"] = "close"

    def _refusal(self, request: web.Request) -> web.Response | None:
        given = request.headers.get("Authorization", "").encode(errors="replace")
        if self._host.token and not hmac.compare_digest(given, f"Bearer {self._host.token}".encode()):
            return _error(401, "unauthorized", "The request lacks the right token. Send the header `Authorization: Bearer TOKEN`.")
        return None

    async def describe(self, request: web.Request) -> web.Response:
        refusal = self._refusal(request)
        return web.json_response(openapi.describe(self._plan, self._parameters)) if refusal is None else refusal

    async def explain(self, request: web.Request) -> web.Response:
        return _error(405, "invalid", "Send a POST request with a JSON object or a form, which has a field for each parameter.")

    async def health(self, request: web.Request) -> web.Response:
        if unloaded := self._plan.unloaded:
            return _error(503, "notReady", f"The stages {unloaded} are not loaded. The command's output has any error.")
        if self._host.checks_without_quorum[0] > 1:
            return _error(503, "notReady", "The member has no quorum. Start the missing members, or repair the network.")
        return web.json_response({"ready": True})

    async def call(self, request: web.Request) -> web.StreamResponse:
        self._open_requests += 1
        try:
            response = await self._call(request)
            # A slow reader of a large result counts as an open request too. A reader that has left needs no error.
            with contextlib.suppress(ConnectionError):
                await response.prepare(request)
                await response.write_eof()
            return response
        finally:
            self._open_requests -= 1

    async def _call(self, request: web.Request) -> web.StreamResponse:
        if (refusal := self._refusal(request)) is not None:
            return refusal
        try:
            pipeline = self._pipeline.within(min(float(request.headers.get("Lockstep-Timeout", "inf")), self._host.timeout))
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
            _log(error)
            return _error(_STATUS.get(error.code, 500), error.code, str(error))
        if isinstance(result, AsyncStream):
            async with result:
                return await self._send_events(result, request)
        version, media_type, body = result
        return web.Response(body=body, content_type=media_type, headers={"Lockstep-Version": version})

    async def _send_events(self, stream: AsyncStream, request: web.Request) -> web.StreamResponse:
        """Sends each piece as a server-sent event. The last event has the form that the clients of OpenAI's interface expect."""
        response = web.StreamResponse(headers={"Content-Type": "text/event-stream", "Cache-Control": "no-cache", "X-Accel-Buffering": "no"})

        async def send(event: bytes) -> None:
            async with asyncio.timeout(self._host.timeout):
                await response.prepare(request)
                await response.write(event)

        try:
            try:
                async for version, _, body in stream:
                    response.headers["Lockstep-Version"] = version
                    await send(b"data: %s\n" % body)
                await send(b"event: end\ndata: [DONE]\n\n")
            except LockstepError as error:
                _log(error)
                await send(b"event: error\ndata: %s\n\n" % _error_json(error.code, str(error)))
        except (ConnectionError, TimeoutError):
            # The caller has left, or has stopped reading.
            if request.transport:
                request.transport.abort()
        return response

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
