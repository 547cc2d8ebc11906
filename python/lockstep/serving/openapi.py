"""The description of a pipeline's port, in OpenAPI 3.1."""

from __future__ import annotations

import inspect
from typing import Any

from .parameters import Parameters
from .plan import Plan

_TEXT = {"type": "string"}
_CAUSE = {"type": "object", "properties": {"code": _TEXT, "message": _TEXT}, "required": ["code", "message"]}
_ERROR = {"type": "object", "properties": {"error": _CAUSE}, "required": ["error"]}
_FAILURES = {
    "400": "The request does not fit the parameters, or a stage has rejected it.",
    "401": "The request lacks the token.",
    "413": "The body is too large.",
    "500": "A stage has failed.",
    "503": "The pipeline is overloaded.",
    "504": "The request had no result at its deadline.",
}


def describe(plan: Plan, parameters: Parameters) -> dict[str, Any]:
    pipeline = plan.pipeline()
    results = {"application/json": {"schema": {}}, "text/event-stream": {"schema": _TEXT}, "application/octet-stream": {}}
    failures = {status: {"description": text, "content": {"application/json": {"schema": _ERROR}}} for status, text in _FAILURES.items()}
    call = {
        "operationId": plan.name,
        "description": inspect.getdoc(pipeline.function) or "",
        "parameters": [{"name": "Lockstep-Timeout", "in": "header", "description": "Seconds.", "schema": {"type": "number"}}],
        "requestBody": {"required": True, "content": {"application/json": {"schema": parameters.schema()}}},
        "responses": {"200": {"description": "The result, or its pieces as events.", "content": results}, **failures},
        "security": [{"token": []}] if plan.host.token else [],
    }
    health = {"responses": {"200": {"description": "The host is ready."}, "503": {"description": "The host is not ready."}}}
    return {
        "openapi": "3.1.0",
        "info": {"title": plan.name, "version": plan.version},
        "paths": {pipeline.path: {"post": call}, "/health": {"get": health}},
        "components": {"securitySchemes": {"token": {"type": "http", "scheme": "bearer"}}},
    }
