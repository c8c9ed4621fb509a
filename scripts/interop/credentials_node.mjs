// Credentials of @digitalbazaar/vc with a context of their own, checked by a real node through its command
// line; and the node's own, checked by that library.
//
// Usage: PAGI=PROGRAM node credentials_node.mjs SCRATCH

import {writeFileSync} from 'node:fs';
import {join} from 'node:path';
import * as Ed25519Multikey from '@digitalbazaar/ed25519-multikey';
import * as vc from '@digitalbazaar/vc';
import {contexts as credentials} from '@digitalbazaar/credentials-context';
import integrity from '@digitalbazaar/data-integrity-context';
import {createSignCryptosuite} from '@digitalbazaar/eddsa-jcs-2022-cryptosuite';
import {cryptosuite} from '@digitalbazaar/eddsa-rdfc-2022-cryptosuite';
import {DataIntegrityProof} from '@digitalbazaar/data-integrity';
import {Ed25519Signature2020} from '@digitalbazaar/ed25519-signature-2020';
import {check, finish, startNode, webServer} from './real_node.mjs';

const [SCRATCH] = process.argv.slice(2);
const V1 = 'https://www.w3.org/2018/credentials/v1';
const V2 = 'https://www.w3.org/ns/credentials/v2';
const INTEGRITY = 'https://w3id.org/security/data-integrity/v2';
const VOCABULARY = 'https://harbour.example/terms#';
const web = await webServer(SCRATCH);
let node = await startNode(SCRATCH);

// The context is really served, so that a node that fetched it would be found out.
const OWN = `${web.url}/harbour/v1`;
const context = {'@context': {
  '@version': 1.1, '@protected': true, h: VOCABULARY,
  BoatLicence: 'h:BoatLicence', skipper: 'h:skipper', boats: 'h:boats', motto: 'h:motto',
  route: {'@id': 'h:route', '@container': '@list'},
  notes: {'@id': 'h:notes', '@type': '@json'},
  title: {'@id': 'h:title', '@container': '@language'},
  Boat: {'@id': 'h:Boat', '@context': {
    length: 'h:length', sails: 'h:sails', home: {'@id': 'h:home', '@type': '@id'},
    engine: {'@id': 'h:engine', '@context': {power: 'h:power'}}
  }}
}};
web.documents.set('/harbour/v1', context);
const file = (name, value) => {
  writeFileSync(join(SCRATCH, name), JSON.stringify(value));
  return join(SCRATCH, name);
};
const GIVEN = ['--context', `${OWN}=${file('context.json', context)}`];
const known = new Map([...credentials, ...integrity.contexts, [OWN, context],
  [Ed25519Signature2020.CONTEXT_URL, Ed25519Signature2020.CONTEXT]]);
const documentLoader = async url => {
  if(!known.has(url)) {
    throw new Error(`nobody should have to fetch ${url}`);
  }
  return {contextUrl: null, documentUrl: url, document: structuredClone(known.get(url))};
};

async function issuerOf(method) {
  const key = await Ed25519Multikey.generate();
  const text = key.publicKeyMultibase;
  const jwk = await Ed25519Multikey.toJwk({keyPair: key});
  key.id = {
    key: `did:key:${text}#${text}`,
    jwk: `did:jwk:${Buffer.from(JSON.stringify(jwk)).toString('base64url')}#0`,
    'peer:0': `did:peer:0${text}#${text}`,
    'peer:2': `did:peer:2.A${text}#key-1`,
    'peer:2 that may only log in': `did:peer:2.V${text}#key-1`,
    web: `${web.did}:office#signing`
  }[method];
  key.controller = key.id.split('#')[0];
  if(method === 'web') {
    web.documents.set('/office/did.json', {id: key.controller, assertionMethod: ['#signing'],
      verificationMethod: [{id: '#signing', type: 'JsonWebKey', controller: key.controller, publicKeyJwk: jwk}]});
  }
  return key;
}

const signer = key => Object.assign(key.signer(), {id: key.id});
const SUITES = {
  'eddsa-rdfc-2022': key => new DataIntegrityProof({cryptosuite, signer: signer(key)}),
  'eddsa-jcs-2022': key => new DataIntegrityProof({cryptosuite: createSignCryptosuite(), signer: signer(key)}),
  Ed25519Signature2020: key => new Ed25519Signature2020({signer: signer(key)})
};
const RDFC = 'eddsa-rdfc-2022';
const inDays = days => new Date(Date.now() + days * 86_400_000).toISOString();

async function issue(suite, key, base = V2, change = () => {}) {
  const boat = {type: 'Boat', length: 7.25, sails: true, home: 'urn:port:1', engine: {power: 40}};
  const credential = {
    '@context': base === V1 && suite !== 'Ed25519Signature2020' ? [base, OWN, INTEGRITY] : [base, OWN],
    type: ['VerifiableCredential', 'BoatLicence'],
    issuer: base === V1 ? key.controller : {id: key.controller, name: 'Harbour office'},
    [base === V1 ? 'issuanceDate' : 'validFrom']: inDays(-9),
    [base === V1 ? 'expirationDate' : 'validUntil']: inDays(9),
    credentialSubject: {
      id: 'did:example:ada', skipper: 'Ada "Ü" \\ \n😀', boats: [boat, structuredClone(boat)],
      route: ['Kiel', 'Oslo', 'Kiel', 'Oslo'], notes: {b: [1.5, null], a: {}},
      title: {'en-GB': 'Skipper', de: 'Schiffsführerin'}, motto: {'@value': 'Vorwärts', '@language': 'de'}
    }
  };
  change(credential);
  return vc.issue({credential, suite: SUITES[suite](key), documentLoader, now: new Date(inDays(-5))});
}

const verify = (credential, given = GIVEN) =>
  node.json('cred', 'verify', file('credential.json', credential), ...given);
async function holds(name, credential, given) {
  const done = await verify(credential, given);
  check(name, done.ok && done.said.valid && done.said.understood === false, done.said);
}
async function fails(name, code, credential, given) {
  const done = await verify(credential, given);
  check(`${name}: ${code}`, !done.ok && !done.said.valid && done.said.code === code, done.said);
  return done;
}
const changed = (credential, change) => {
  const other = structuredClone(credential);
  change(other);
  return other;
};

const office = await issuerOf('key');
for(const suite of Object.keys(SUITES)) {
  for(const [version, base] of [['1.1', V1], ['2.0', V2]]) {
    const name = `${suite}, VC ${version}`;
    const credential = await issue(suite, office, base);
    await holds(`${name}, with its context`, credential);
    const done = await fails(`${name}, without it`, 'context-missing', credential, []);
    check(`${name}, the context is named`, done.complaint.includes(OWN) &&
      done.said.missing_contexts?.join() === OWN, done);
    await fails(`${name}, a changed claim`, 'wrong-signature',
      changed(credential, c => { c.credentialSubject.boats[1].engine.power = 400; }));
    await fails(`${name}, an added term`, 'unsigned-data',
      changed(credential, c => { c.credentialSubject.admiral = true; }));
  }
  for(const method of ['jwk', 'peer:0', 'peer:2', 'web']) {
    await holds(`${suite}, issued by a did:${method}`, await issue(suite, await issuerOf(method)));
  }
  await fails(`${suite}, out of date`, 'expired', await issue(suite, office, V2, c => { c.validUntil = inDays(-1); }));
  await fails(`${suite}, in another's name`, 'wrong-key',
    await issue(suite, await issuerOf('jwk'), V2, c => { c.issuer = office.controller; }));
}

await fails('a key that is not for credentials', 'wrong-key',
  await issue(RDFC, await issuerOf('peer:2 that may only log in')));
await holds('a context written into the credential',
  await issue(RDFC, office, V2, c => { c['@context'][1] = context['@context']; }), []);
await fails('one that can be revoked', 'revocation-unknown', await issue(RDFC, office, V2, c => {
  c.credentialStatus = {type: 'BitstringStatusListEntry', statusPurpose: 'revocation',
    statusListIndex: '3', statusListCredential: `${web.url}/list`};
}));
check('no context and no status list was fetched',
  web.requests.every(({path}) => path === '/office/did.json'), web.requests);

const ofWeb = await issue(RDFC, await issuerOf('web'));
web.requests.length = 0;
const asTwin = await node.post('/execute/vc_verify',
  {twin_id: node.twin, parameters: {credential: ofWeb, contexts: {[OWN]: context}}});
check('a twin has no did:web fetched', asTwin.said.code === 'issuer-not-fetched' && !web.requests.length, asTwin);
await issuerOf('web');
await fails('a did:web that changed its key', 'wrong-signature', ofWeb);
web.documents.delete('/office/did.json');
await fails('a did:web that is gone', 'issuer-unreachable', ofWeb);

const licence = await issue(RDFC, office);
const kept = await node.json('cred', 'context', 'add', OWN, join(SCRATCH, 'context.json'));
await node.kill();
node = await startNode(SCRATCH);
const listed = await node.json('cred', 'context', 'list');
check('a context is kept, also when the node is killed', kept.ok && listed.said[0]?.url === OWN, [kept, listed]);
await holds('the kept context is used by the command', licence, []);
const byRest = await node.post('/execute/vc_verify', {parameters: {credential: licence}});
check('and by REST', byRest.said.valid && byRest.said.type === `${VOCABULARY}BoatLicence`, byRest);
const added = await node.json('cred', 'add', file('credential.json', licence));
check('it is not taken in for reputation', !added.ok && !(await node.json('cred', 'list')).said.length, added);
console.log((await node.text('cred', 'verify', join(SCRATCH, 'credential.json'))).out.replace(/^(?=.)/gm, '     '));
await node.json('cred', 'context', 'remove', OWN);
await fails('after the context is removed', 'context-missing', licence, []);
console.log((await node.text('cred', 'verify', join(SCRATCH, 'credential.json'))).complaint.replace(/^(?=.)/gm, '     '));

// Ours, as the bytes of the answer.
const issued = await node.post('/execute/vc_issue_reputation', {twin_id: node.twin,
  parameters: {subject_did: office.controller, reputation_score: 0.9, contributions: ['bafy', {n: 1}]}});
const again = await node.post('/execute/vc_verify', `{"parameters":{"credential":${issued.raw}}}`);
check('ours verifies as it was answered', again.said.valid && again.said.type === 'PAGIReputationCredential', again);
const {verificationMethod: id} = issued.said.proof;
const [did, publicKeyMultibase] = id.split('#');
const method = {'@context': 'https://w3id.org/security/multikey/v1', id, type: 'Multikey', controller: did, publicKeyMultibase};
known.set(id, method).set(did, {'@context': ['https://www.w3.org/ns/did/v1'], id: did, assertionMethod: [id]});
// The status list is crossed in credentials_bazaar.mjs.
const theirs = credential => vc.verifyCredential({credential, documentLoader,
  suite: new DataIntegrityProof({cryptosuite}), checkStatus: () => ({verified: true})});
const verdict = await theirs(issued.said);
check('and with Digital Bazaar', verdict.verified, verdict.error);
const bent = changed(issued.said, c => { c.credentialSubject.reputationScore = 1; });
check('which refuses it when it is changed', !(await theirs(bent)).verified);
finish();
