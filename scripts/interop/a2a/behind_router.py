"""An agent of the Python SDK, for the scenario `agents` of netns/run.sh.

    behind_router.py URL TOKEN GOAL    prints each state of the task, then the answer
"""

import asyncio
import sys

from a2a import helpers

import sdk


async def main(url, token, goal):
    client = await sdk.connect(url, token, "JSONRPC", streaming=True)
    async for event in client.send_message(sdk.request(goal)):
        if event.HasField("artifact_update"):
            print("answer:", helpers.get_artifact_text(event.artifact_update.artifact), flush=True)
        elif event.HasField("status_update"):
            status = event.status_update.status
            print(sdk.State.Name(status.state), helpers.get_message_text(status.message), flush=True)


asyncio.run(main(*sys.argv[1:]))
