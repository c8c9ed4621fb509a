// For checks written in JavaScript: a real node on loopback, an HTTPS server that it trusts, and the report.

import {execFile, execFileSync, spawn} from 'node:child_process';
import {once} from 'node:events';
import {readFileSync} from 'node:fs';
import {request} from 'node:http';
import {createServer} from 'node:https';
import {join} from 'node:path';
import {createInterface} from 'node:readline';

let failures = 0;

export function check(name, condition, detail) {
  console.log(condition ? `ok   ${name}` : `FAIL ${name}: ${JSON.stringify(detail)}`);
  failures += condition ? 0 : 1;
}

export function finish() {
  console.log(failures ? `${failures} failures` : 'all crossings held');
  process.exit(failures ? 1 : 0);
}

// Serves `documents` by path, and notes every request. Its authority is SCRATCH/ca.pem.
export async function webServer(scratch) {
  const openssl = line => execFileSync('openssl', line.split(' '), {cwd: scratch, stdio: 'ignore'});
  const make = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1';
  openssl(`${make} -subj /CN=authority -keyout ca.key -out ca.pem`);
  openssl(`${make} -subj /CN=localhost -keyout web.key -out web.pem -CA ca.pem -CAkey ca.key ` +
    '-addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE');
  const web = {documents: new Map(), requests: []};
  const files = {key: readFileSync(join(scratch, 'web.key')), cert: readFileSync(join(scratch, 'web.pem'))};
  const server = createServer(files, async (incoming, answer) => {
    const body = Buffer.concat(await incoming.toArray()).toString();
    web.requests.push({path: incoming.url, type: incoming.headers['content-type'], body});
    const document = web.documents.get(incoming.url);
    answer.writeHead(incoming.method === 'POST' ? 202 : document ? 200 : 404);
    answer.end(JSON.stringify(document));
    server.emit('noted');
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  web.url = `https://localhost:${server.address().port}`;
  web.did = `did:web:localhost%3A${server.address().port}`;
  // The oldest request for a path that was not taken yet.
  web.take = async path => {
    const signal = AbortSignal.timeout(30_000);
    for(;;) {
      const at = web.requests.findIndex(one => one.path === path);
      if(at >= 0) {
        return web.requests.splice(at, 1)[0];
      }
      await once(server, 'noted', {signal});
    }
  };
  return web;
}

// Starts $PAGI with its data in SCRATCH. It ends with this process.
export async function startNode(scratch) {
  const data = join(scratch, 'node');
  const env = {...process.env, PAGI_DATA_DIR: data, SSL_CERT_FILE: join(scratch, 'ca.pem')};
  const up = ['up', '--json', '--no-mdns', '--no-control-tcp', '--listen', '/ip4/127.0.0.1/tcp/0'];
  const child = spawn(env.PAGI, up, {env, stdio: ['ignore', 'pipe', 'ignore']});
  const kill = () => child.kill('SIGKILL');
  process.on('exit', kill);
  const [ready] = await once(createInterface(child.stdout), 'line', {signal: AbortSignal.timeout(120_000)});
  const text = (...args) => new Promise(resolve => execFile(env.PAGI, args, {env, timeout: 60_000},
    (error, out, complaint) => resolve({ok: !error, out, complaint})));
  return {
    twin: JSON.parse(ready).twin_id,
    text,
    async json(...args) {
      const done = await text(...args, '--json');
      return {...done, said: JSON.parse(done.out || '{}')};
    },
    async post(path, body, type = 'application/json') {
      const headers = {'content-type': type};
      const asked = request({socketPath: join(data, 'control.sock'), method: 'POST', path, headers});
      asked.end(typeof body === 'string' ? body : JSON.stringify(body));
      const [answer] = await once(asked, 'response');
      const raw = Buffer.concat(await answer.toArray()).toString();
      return {status: answer.statusCode, raw, said: JSON.parse(raw)};
    },
    async kill() {
      kill();
      await once(child, 'exit');
    }
  };
}
