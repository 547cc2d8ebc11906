#!/usr/bin/env bash
# A running Temporal workflow that signals its own ID is told that the workflow was not found.
#
# The guess was that the signal arrives, as it does when another workflow sends it to the same ID. Seen with Temporal CLI 1.7.0
# (its development server) and the Python SDK 1.35.0. Needs micromamba.
#
# Output seen:
#     a signals a: ExternalWorkflowExecutionNotFound
#     b signals a: sent
#     a has received: ['b']
#
# Ends with 0 as long as this is so.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
micromamba create --quiet --yes --prefix "$work/server" --channel conda-forge temporalio-cli=1.7.0
python3 -m venv "$work/python"
"$work/python/bin/pip" install --quiet temporalio==1.35.0
"$work/python/bin/python" -u - "$work/server/bin/temporal" <<'PYTHON'
import asyncio, os, sys
from temporalio import workflow
from temporalio.exceptions import ApplicationError
from temporalio.testing import WorkflowEnvironment
from temporalio.worker import UnsandboxedWorkflowRunner, Worker


@workflow.defn
class Entity:
    def __init__(self):
        self.senders = []

    @workflow.run
    async def run(self):
        await workflow.wait_condition(lambda: bool(self.senders))
        return self.senders

    @workflow.signal
    def note(self, sender: str):
        self.senders.append(sender)

    @workflow.update
    async def send(self, target: str):
        try:
            await workflow.get_external_workflow_handle(target).signal("note", workflow.info().workflow_id)
        except ApplicationError as error:
            return error.type
        return "sent"


async def main():
    async with await WorkflowEnvironment.start_local(dev_server_existing_path=sys.argv[1], dev_server_log_level="never") as server:
        async with Worker(server.client, task_queue="queue", workflows=[Entity], workflow_runner=UnsandboxedWorkflowRunner()):
            a, b = [await server.client.start_workflow(Entity.run, id=name, task_queue="queue") for name in "ab"]
            seen = [await a.execute_update("send", "a"), await b.execute_update("send", "a"), await a.result()]
    print("a signals a: {}\nb signals a: {}\na has received: {}".format(*seen))
    assert seen == ["ExternalWorkflowExecutionNotFound", "sent", ["b"]]


asyncio.run(asyncio.wait_for(main(), 60))
os._exit(0)  # The SDK still has native threads, so the interpreter is not finalized.
PYTHON
