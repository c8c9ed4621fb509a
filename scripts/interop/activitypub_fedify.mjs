// A Fedify server with one actor, which activitypub.py steers through POST /control. Arguments: the port, and
// `strict` for a server that shows its actor to signed requests alone and takes RFC 9421 alone.
import { createServer } from "node:http";
import { randomUUID } from "node:crypto";
import { MemoryKvStore, createFederation, generateCryptoKeyPair, signRequest } from "@fedify/fedify";
import { Activity, Endpoints, Person } from "@fedify/vocab";
import { lookupWebFinger } from "@fedify/webfinger";

const [port, mode] = process.argv.slice(2);
const origin = `http://127.0.0.1:${port}`;
const strict = mode === "strict";
const pairs = [await generateCryptoKeyPair("RSASSA-PKCS1-v1_5"), await generateCryptoKeyPair("Ed25519")];
// `taken` holds what Fedify has verified and parsed; `knocks` the kind of signature on each POST.
const state = { taken: [], knocks: [], down: false };

const federation = createFederation({ kv: new MemoryKvStore(), allowPrivateAddress: true });
federation
  .setActorDispatcher("/users/{identifier}", async (context, identifier) => {
    const keys = await context.getActorKeyPairs(identifier);
    return new Person({
      id: context.getActorUri(identifier),
      preferredUsername: identifier,
      inbox: context.getInboxUri(identifier),
      endpoints: new Endpoints({ sharedInbox: context.getInboxUri() }),
      publicKey: keys[0].cryptographicKey,
      assertionMethods: keys.map((key) => key.multikey),
    });
  })
  .setKeyPairsDispatcher(() => pairs)
  .authorize(async (context) => !strict || (await context.getSignedKeyOwner()) != null);
federation.setInboxListeners("/users/{identifier}/inbox", "/inbox").on(Activity, async (context, activity) => {
  const object = await activity.getObject({ ...context, crossOrigin: "trust" });
  state.taken.push({
    type: activity.constructor.name,
    object: activity.objectId?.href,
    content: object?.content?.toString(),
    to: object?.toIds.map(String),
  });
});
const context = federation.createContext(new URL(origin));
const actor = context.getActorUri("bob").href;
const complete = (activity) => ({
  "@context": "https://www.w3.org/ns/activitystreams",
  id: `${origin}/${randomUUID()}`,
  actor,
  ...activity,
});

const commands = {
  state: (change) => Object.assign(state, change),
  async look({ url }) {
    const finger = await lookupWebFinger(url, { allowPrivateAddress: true });
    const found = await context.lookupObject(url);
    const keys = [await found.getPublicKey(context), await found.getAssertionMethod(context)];
    const notes = [];
    for await (const item of context.traverseCollection(await found.getOutbox(context))) {
      notes.push(item.objectId.href);
    }
    return { subject: finger.subject, keys: keys.map((key) => key.publicKey.algorithm.name), notes };
  },
  async fetch({ url }) {
    const documentLoader = await context.getDocumentLoader({ identifier: "bob" });
    return (await context.lookupObject(url, { documentLoader }))?.content?.toString() ?? null;
  },
  async send({ to, activity }) {
    const parsed = await Activity.fromJsonLd(complete(activity), context);
    await context.sendActivity({ identifier: "bob" }, await context.lookupObject(to), parsed);
    return true;
  },
  // A signed request that is not sent, for the caller to send twice or to alter.
  async sign({ inbox, activity, spec, age }) {
    const body = JSON.stringify(complete(activity));
    const headers = { "content-type": "application/activity+json" };
    const { Temporal } = await import("temporal-polyfill");
    const currentTime = Temporal.Now.instant().subtract({ seconds: age });
    const [key] = await context.getActorKeyPairs("bob");
    const request = new Request(inbox, { method: "POST", headers, body });
    const signed = await signRequest(request, key.privateKey, key.keyId, { spec, currentTime });
    return { headers: Object.fromEntries(signed.headers), body };
  },
};

async function answer({ method, url, headers }, body) {
  if (url === "/control") {
    const { command, ...parameters } = JSON.parse(body);
    return Response.json(await commands[command](parameters));
  }
  if (method === "POST") {
    state.knocks.push(headers["signature-input"] ? "rfc9421" : "cavage");
    if (state.down) return new Response(null, { status: 503 });
  }
  if (strict && !headers["signature-input"]) return new Response(null, { status: 401 });
  const request = new Request(origin + url, { method, headers, body: body.length ? body : undefined });
  return federation.fetch(request, { contextData: undefined });
}

createServer(async (incoming, outgoing) => {
  const chunks = [];
  for await (const chunk of incoming) chunks.push(chunk);
  const failed = (error) => new Response(error.stack, { status: 500 });
  const response = await answer(incoming, Buffer.concat(chunks)).catch(failed);
  outgoing.writeHead(response.status, Object.fromEntries(response.headers));
  outgoing.end(Buffer.from(await response.arrayBuffer()));
}).listen(port, "127.0.0.1", () => console.log("ready"));
