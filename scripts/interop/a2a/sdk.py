"""The Python SDK as a client of a node, then as two servers that a node asks. One line a check."""

import asyncio
import sys

import base58
import httpx
from a2a import helpers, types
from a2a.client import A2ACardResolver, ClientConfig, create_client
from a2a.server import routes
from a2a.server.agent_execution import AgentExecutor
from a2a.server.request_handlers import DefaultRequestHandler
from a2a.server.tasks import InMemoryTaskStore, TaskUpdater
from a2a.utils import errors, signing
from cryptography.hazmat.primitives.asymmetric import ed25519
from starlette.applications import Starlette
from starlette.responses import Response
from starlette.routing import Route

import common
import swarm_nodes

State = types.TaskState
failures = []


def check(what, holds, seen=""):
    print("ok  " if holds else "FAIL", what, "" if holds else seen, flush=True)
    failures.extend([] if holds else [what])


async def raises(error, awaitable):
    try:
        await awaitable
    except error:
        return True
    return False


def key_of(kid, _):
    return ed25519.Ed25519PublicKey.from_public_bytes(base58.b58decode(kid.split("#z")[1])[2:])


def request(*parts, task_id=None, **configuration):
    parts = [helpers.new_text_part(part) if isinstance(part, str) else part for part in parts]
    message = helpers.new_message(parts, task_id=task_id, role=types.Role.ROLE_USER)
    return types.SendMessageRequest(message=message, configuration=types.SendMessageConfiguration(**configuration))


async def connect(url, token, binding, streaming=False):
    http = httpx.AsyncClient(headers={"Authorization": f"Bearer {token}"}, timeout=120)
    config = ClientConfig(
        httpx_client=http, streaming=streaming, supported_protocol_bindings=[binding], use_client_preference=True)
    return await create_client(url, config, signature_verifier=signing.create_signature_verifier(key_of, ["EdDSA"]))


async def events(client, sent):
    return [event async for event in client.send_message(sent)]


async def task_of(client, sent):
    return (await events(client, sent))[-1].task


def text_of(task):
    return " ".join(helpers.get_artifact_text(artifact) for artifact in task.artifacts)


async def as_client(node, binding, hook, pushed):
    say = lambda what, *rest: check(f"{binding}: {what}", *rest)
    client, streams = [await connect(node.url, node.token, binding, each) for each in (False, True)]
    task = await task_of(client, request("What is 12 * (3 + 4)?"))
    say("a goal is answered", task.status.state == State.TASK_STATE_COMPLETED and "84" in text_of(task), task)
    again = await client.get_task(types.GetTaskRequest(id=task.id, history_length=1))
    say("the task is kept", text_of(again) == text_of(task) and len(again.history) == 1, again)
    say("an ended task is not cancelled", await raises(
        errors.TaskNotCancelableError, client.cancel_task(types.CancelTaskRequest(id=task.id))))
    other = node.post("/tokens", {"name": f"other-{binding[0]}", "rights": ["ask"]})["token"]
    stranger = await connect(node.url, other, binding)
    say("another token does not see it", await raises(
        errors.TaskNotFoundError, stranger.get_task(types.GetTaskRequest(id=task.id))))

    seen = await events(streams, request("What is 2 + 2?"))
    kinds = [event.WhichOneof("payload") for event in seen]
    say("a stream has the task, the answer and the end", kinds[0] == "task" and kinds[-2] == "artifact_update"
        and seen[-1].status_update.status.state == State.TASK_STATE_COMPLETED, kinds)
    first = await client.list_tasks(types.ListTasksRequest(page_size=1))
    second = await client.list_tasks(types.ListTasksRequest(page_size=1, page_token=first.next_page_token))
    say("tasks are listed in pages, the newest first",
        [first.tasks[0].id, second.tasks[0].id] == [seen[0].task.id, task.id], (first, second))

    asks = await task_of(client, request(helpers.new_raw_part(b"milk, eggs", "text/plain", "list.txt")))
    say("a file without a goal is asked about", asks.status.state == State.TASK_STATE_INPUT_REQUIRED, asks)
    ended = await client.cancel_task(types.CancelTaskRequest(id=asks.id))
    say("it is cancelled", ended.status.state == State.TASK_STATE_CANCELED, ended)
    say("a file that no twin reads is refused", await raises(errors.ContentTypeNotSupportedError, task_of(
        client, request("Read this", helpers.new_raw_part(b"\0\1", "application/zip", "a.zip")))))

    config = types.TaskPushNotificationConfig(url=hook, token="for-the-hook")
    waits = await task_of(client, request(f"Remember that my locker is {binding[0]}17", task_push_notification_config=config))
    say("an act waits for the user", waits.status.state == State.TASK_STATE_AUTH_REQUIRED, waits)
    node.kill()
    node.spawn()
    node.ready()
    streams = await connect(node.url, node.token, binding, True)
    subscription = streams.subscribe(types.SubscribeToTaskRequest(id=waits.id))
    await anext(subscription)
    node.post(f"/approvals/{node.get('/approvals')['calls'][0]['id']}", {"decision": "once"})
    last = [event async for event in subscription][-1]
    say("after a kill and a yes, it ends", last.status_update.status.state == State.TASK_STATE_COMPLETED, last)
    done = ("for-the-hook", waits.id, "TASK_STATE_COMPLETED")
    say("the web hook hears of it, after refusing once", common.until("a push", lambda: pushed.count(done) == 2))


async def cards(node):
    async with httpx.AsyncClient() as http:
        card = await A2ACardResolver(http, node.url).get_agent_card()
        refused = await http.post(f"{node.url}/a2a", json={})
    verify = signing.create_signature_verifier(key_of, ["EdDSA"])
    verify(card)
    check("the open card is signed, and has tools as skills", "calculator" in [skill.id for skill in card.skills], card)
    card.name = "another"
    check("a changed card does not verify", await raises(signing.InvalidSignaturesError, asyncio.to_thread(verify, card)))
    check("without a token nothing starts", refused.status_code == 401, refused)
    twin = node.post("/twins", {"initial_state": {"status": "active", "name": "second"}})
    client = await connect(f"{node.url}/a2a/{twin['twin_id']}", node.token, "HTTP+JSON")
    card = await client.get_extended_agent_card(types.GetExtendedAgentCardRequest())
    task = await task_of(client, request("What is 6 * 7?"))
    goals = node.get(f"/events/log?event_type=goal_received&twin_id={twin['twin_id']}")
    check("each twin is an agent", card.name == "second" and "42" in text_of(task) and goals, (card.name, task))


class Shouter(AgentExecutor):
    """Answers in capitals, with a file. Asks back, fails or never ends when the text says so."""

    def __init__(self):
        self.heard = []

    async def execute(self, context, queue):
        text = context.get_user_input()
        self.heard.append(text)
        if text == "briefly":
            return await queue.enqueue_event(helpers.new_text_message("HI"))
        if not context.current_task:
            await queue.enqueue_event(helpers.new_task_from_user_message(context.message))
        updater = TaskUpdater(queue, context.task_id, context.context_id)
        said = lambda text: updater.new_agent_message([helpers.new_text_part(text)])
        if text == "ask back":
            return await updater.requires_input(said("What, exactly?"))
        if text == "fail":
            return await updater.failed(said("out of breath"))
        await updater.start_work()
        await updater.add_artifact([helpers.new_text_part(text.upper()), helpers.new_raw_part(b"loud", "text/plain", "a.txt")])
        await updater.complete()

    async def cancel(self, context, queue):
        await TaskUpdater(queue, context.task_id, context.context_id).cancel()


def shouter(binding):
    port, executor = swarm_nodes.free_port(), Shouter()
    url = f"http://127.0.0.1:{port}"
    card = types.AgentCard(
        name=f"Shouter {binding[0]}", description="Repeats a text in capitals", version="1",
        supported_interfaces=[types.AgentInterface(url=url, protocol_binding=binding, protocol_version="1.0")],
        capabilities=types.AgentCapabilities(streaming=True),
        default_input_modes=["text/plain"], default_output_modes=["text/plain"],
        skills=[types.AgentSkill(id="shout", name="shout", description="Capitals", tags=["text"], examples=["hello"])])
    key = ed25519.Ed25519PrivateKey.generate()
    name = "z" + base58.b58encode(b"\xed\x01" + key.public_key().public_bytes_raw()).decode()
    card = signing.create_agent_card_signer(key, {"alg": "EdDSA", "typ": "JOSE", "kid": f"did:key:{name}#{name}"})(card)
    handler = DefaultRequestHandler(executor, InMemoryTaskStore(), card)
    served = routes.create_jsonrpc_routes(handler, "/") if binding == "JSONRPC" else routes.create_rest_routes(handler)
    server = common.serve(Starlette(routes=[*routes.create_agent_card_routes(card), *served]), port)
    return url, f"did:key:{name}", executor, server


def as_server(node, binding):
    say = lambda what, *rest: check(f"{binding}: {what}", *rest)
    url, did, executor, server = shouter(binding)
    added = common.pagi(node, "agent", "add", url)
    say("their agent is added, its signature checked", added.get("signed_by") == did, added)

    def call(**parameters):
        try:
            return node.post(f"/execute/{added['tool']}", {"parameters": parameters})
        except swarm_nodes.Unreachable as error:
            return {"error": str(error)}

    answer = call(text="good morning")
    say("it answers, and its file is stored", answer.get("text") == "GOOD MORNING" and answer["files"][0]["cid"], answer)
    say("a bare message is an answer", call(text="briefly").get("text") == "HI")
    asked = call(text="ask back")
    answer = call(text="this", task_id=asked["task_id"], context_id=asked["context_id"])
    say("it asks back and goes on", asked["state"] == "input_required" and answer.get("text") == "THIS", (asked, answer))
    say("its failure is an error with its words", "out of breath" in call(text="fail").get("error", ""))
    goal = node.post(f"/interact/{node.twin_id}", {"goal": f'Ask shouter {binding[0]} "is anybody there"', "origin": "schedule"})
    waiting = goal.get("approvals", [])
    say("a goal asks the user first", waiting and "is anybody there" not in executor.heard, goal)
    done = waiting and node.post(f"/approvals/{waiting[0]['id']}", {"decision": "once"})
    say("and then the agent", done and done["result"]["text"] == "IS ANYBODY THERE", done)
    server.should_exit = True
    say("one that is gone is a clear error", common.until("an error", lambda: " 502 " in call(text="x").get("error", "")))


def main():
    pushed = []

    async def hook(posted):
        task = (await posted.json())["task"]
        pushed.append((posted.headers["x-a2a-notification-token"], task["id"], task["status"]["state"]))
        return Response(status_code=503 if pushed.count(pushed[-1]) == 1 else 204)

    port = swarm_nodes.free_port()
    common.serve(Starlette(routes=[Route("/", hook, methods=["POST"])]), port)
    with common.node() as node:
        for binding in "JSONRPC", "HTTP+JSON":
            asyncio.run(as_client(node, binding, f"http://127.0.0.1:{port}/", pushed))
            as_server(node, binding)
        asyncio.run(cards(node))
    return bool(failures)


if __name__ == "__main__":
    sys.exit(main())
