// Agents outside the swarm and a real node: didcomm-node as a did:peer:2, a did:web, a did:jwk and a mediator,
// and Veramo as a did:peer:2.
//
// Usage: PAGI=PROGRAM node didcomm_node.mjs SCRATCH

import {generateKeyPairSync, randomUUID} from 'node:crypto';
import {createAgent} from '@veramo/core';
import {DIDComm} from '@veramo/did-comm';
import {DIDManager, MemoryDIDStore} from '@veramo/did-manager';
import {PeerDIDProvider, getResolver} from '@veramo/did-provider-peer';
import {DIDResolverPlugin} from '@veramo/did-resolver';
import {KeyManager, MemoryKeyStore, MemoryPrivateKeyStore} from '@veramo/key-manager';
import {KeyManagementSystem} from '@veramo/kms-local';
import {bytesToMultibase} from '@veramo/utils';
import didcomm from 'didcomm-node';
import {check, finish, startNode, webServer} from './real_node.mjs';

const [SCRATCH] = process.argv.slice(2);
const BASIC = 'https://didcomm.org/basicmessage/2.0/message';
const PING = 'https://didcomm.org/trust-ping/2.0/ping';
const web = await webServer(SCRATCH);
const node = await startNode(SCRATCH);
const twin = (await node.json('twin', 'show')).said.did;
const documents = new Map([[twin, (await node.json('did', twin)).said]]);
const dids = {resolve: async did => documents.get(did) ?? null};
const encoded = value => Buffer.from(JSON.stringify(value)).toString('base64url');

// An agent whose document is made here, not by the node. `name` makes its DID of its two keys.
function agent(name, fragments = ['key-1', 'key-2']) {
  const secret = curve => generateKeyPairSync(curve).privateKey.export({format: 'jwk'});
  const jwks = [secret('ed25519'), secret('x25519')];
  const publics = jwks.map(({d: _, ...jwk}) => jwk);
  const did = name(publics);
  const ids = fragments.map(fragment => `${did}#${fragment}`);
  const type = 'JsonWebKey2020';
  documents.set(did, {id: did, authentication: [ids[0]], keyAgreement: [ids[1]], service: [],
    verificationMethod: ids.map((id, n) => ({id, type, controller: did, publicKeyJwk: publics[n]}))});
  const secrets = {
    get_secret: async id => ids.includes(id) ? {id, type, privateKeyJwk: jwks[ids.indexOf(id)]} : null,
    find_secrets: async wanted => wanted.filter(id => ids.includes(id))
  };
  return {
    did, ids, secrets,
    async write(how, type = BASIC, body = {content: how}) {
      const id = randomUUID();
      const message = new didcomm.Message({id, typ: 'application/didcomm-plain+json', type, body, from: did, to: [twin]});
      const [packed] = how === 'signed' ? await message.pack_signed(did, dids, secrets) :
        await message.pack_encrypted(twin, did, how === 'signed in authcrypt' ? did : null, dids, secrets,
          {forward: false, protect_sender: how === 'hidden authcrypt'});
      return {id, ...await node.post('/receive', packed, 'application/didcomm-encrypted+json')};
    },
    async read(packed) {
      const [message, about] = await didcomm.Message.unpack(packed, dids, secrets, {unwrap_re_wrapping_forward: false});
      return {...message.as_value(), authenticated: about.authenticated};
    }
  };
}

const multikey = (jwk, codec) => bytesToMultibase(Buffer.from(jwk.x, 'base64url'), 'base58btc', codec);
const peer = endpoint => agent(([signing, agreement]) =>
  `did:peer:2.V${multikey(signing, 'ed25519-pub')}.E${multikey(agreement, 'x25519-pub')}` +
  (endpoint ? `.S${encoded({t: 'dm', s: {a: ['didcomm/v2'], ...endpoint}})}` : ''));
const inInbox = async id => (await node.json('msg', 'inbox')).said.find(message => message.id === id);
async function arrives(name, sender, how) {
  const sent = await sender.write(how);
  const message = await inInbox(sent.id);
  check(`${name}, ${how}: it arrives with its sender`, message?.from === sender.did, sent);
  return message;
}
async function isSent(name, recipient, path, ...more) {
  const sent = await node.json('msg', 'send', recipient.did, 'ahoy', ...more);
  const read = sent.ok && await recipient.read((await web.take(path)).body);
  check(name, read.body?.content === 'ahoy' && read.from === twin && read.authenticated, [sent, read]);
}

const ada = peer({uri: `${web.url}/ada`});
let last;
for(const how of ['authcrypt', 'hidden authcrypt', 'signed', 'signed in authcrypt']) {
  last = await arrives('did:peer:2', ada, how);
}
const strangersPing = await ada.write('authcrypt', PING, {response_requested: true});
const reply = await node.json('msg', 'reply', String(last.seq), 'welcome');
const answer = await ada.read((await web.take('/ada')).body);
check('the first thing at its endpoint is the reply of the user, not an answer to its ping as a stranger',
  strangersPing.status < 300 && answer.body.content === 'welcome' && answer.thid === last.id &&
  answer.from === twin && answer.authenticated, [reply, answer]);
const ping = await ada.write('authcrypt', PING, {response_requested: true});
const pong = await ada.read((await web.take('/ada')).body);
check('as a contact it gets an answer to its ping', pong.thid === ping.id && pong.type === `${PING}-response`, pong);
await node.json('msg', 'block', ada.did);
check('it can be blocked', (await ada.write('authcrypt')).status === 403);

const thief = peer();
const forger = agent(() => thief.did);
check('other keys under a did:peer:2 are refused', (await forger.write('authcrypt')).status === 400 &&
  (await forger.write('signed')).status === 400);
const nowhere = await node.json('msg', 'send', thief.did, 'ahoy');
check('a DID without an endpoint needs --url', !nowhere.ok && (nowhere.out + nowhere.complaint).includes('--url'), nowhere);
const metadata = await node.json('msg', 'send', peer({uri: 'http://169.254.169.254/'}).did, 'ahoy');
check('an endpoint that the egress rules forbid is refused', !metadata.ok, metadata);

const mediator = peer({uri: `${web.url}/`});
for(const [name, endpoint] of [['routing keys', {uri: web.url, r: [mediator.ids[1]]}], ['its DID', {uri: mediator.did}]]) {
  const phone = peer(endpoint);
  await isSent(`through a mediator that is named by ${name}`, {did: phone.did, async read(packed) {
    const forward = await mediator.read(packed);
    return forward.body.next === phone.did && phone.read(JSON.stringify(forward.attachments[0].data.json));
  }}, '/');
}

const sealing = agent(([, agreement]) => `did:jwk:${encoded(agreement)}`, ['none', '0']);
await arrives('did:jwk of X25519', sealing, 'authcrypt');
await isSent('a did:jwk is written to', sealing, '/jwk', '--url', `${web.url}/jwk`);
await arrives('did:jwk of Ed25519', agent(([signing]) => `did:jwk:${encoded(signing)}`, ['0', 'none']), 'signed');

const office = agent(() => web.did);
web.documents.set('/.well-known/did.json', {...documents.get(web.did),
  service: [{id: '#in', type: 'DIDCommMessaging', serviceEndpoint: [{uri: 'wss://localhost'}, {uri: `${web.url}/office`}]}]});
const stranger = await office.write('authcrypt');
check(`a did:web that is a stranger is refused, and nothing is fetched: ${stranger.said.detail}`,
  stranger.status === 400 && !web.requests.length, [stranger, web.requests]);
await isSent('a did:web is written to at its endpoint', office, '/office');
await arrives('did:web, now a contact', office, 'authcrypt');
await arrives('did:web, now a contact', office, 'signed');
check('its document was fetched once', web.requests.length === 1, web.requests);

const key = async did => ({didDocument: documents.get(did), didDocumentMetadata: {}, didResolutionMetadata: {}});
const veramo = createAgent({plugins: [
  new KeyManager({store: new MemoryKeyStore(), kms: {local: new KeyManagementSystem(new MemoryPrivateKeyStore())}}),
  new DIDManager({store: new MemoryDIDStore(), defaultProvider: 'did:peer',
    providers: {'did:peer': new PeerDIDProvider({defaultKms: 'local'})}}),
  new DIDResolverPlugin({...getResolver(), key}),
  new DIDComm()
]});
const {did: from} = await veramo.didManagerCreate({options: {num_algo: 2,
  service: {id: '#in', type: 'DIDCommMessaging', serviceEndpoint: `${web.url}/veramo`}}});
for(const packing of ['jws', 'authcrypt', 'anoncrypt']) {
  const id = randomUUID();
  const {message} = await veramo.packDIDCommMessage({packing, message: {id, type: BASIC, from, to: [twin], body: {content: 'hi'}}});
  const sent = await node.post('/receive', message, 'application/didcomm-encrypted+json');
  if(packing === 'jws') {
    check('Veramo, signed by a did:peer:2: it arrives with its sender', (await inInbox(id))?.from === from, sent);
  } else {
    check(`Veramo, ${packing}: ${sent.said.detail}`, sent.status === 400 && sent.said.detail.includes('apv'), sent);
  }
}
finish();
