// A whole day in the web interface, on real nodes. Run it with web.sh.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'node:tls';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import axe from 'axe-core';
import { chromium } from 'playwright-core';

const { PAGI, CHROMIUM, CPU_SECONDS = 24 } = process.env;
const PAGES = ['talk', 'approvals', 'schedules', 'messages', 'memory', 'tools', 'swarm', 'playbook', 'usage', 'settings'];
const ALERT = 'If memory usage is above 0%, send an alert';
const MARKUP = '<img src=x onerror="document.title=1"><b>Hello</b>';
const [DESK, PHONE] = [{ width: 1200, height: 840 }, { width: 375, height: 740 }];
const scratch = mkdtempSync(join(tmpdir(), 'pagi-web-'));
const [children, faults, alerts, assets] = [[], [], [], new Set(['/ui/icon.svg', '/ui/icon-192.png', '/ui/icon-512.png'])];
// The user's own node and model stay out of this.
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('PAGI_')));

// The alert tool, and a model that answers at once, or never ends when asked to think.
const helper = createServer(async (request, response) => {
  const body = await json(request).catch(() => ({}));
  if (request.url === '/alert') alerts.push(body);
  if (!body.messages) return response.setHeader('content-type', 'application/json').end('{"sent":true}');
  const chunk = (delta, end) => `data: ${JSON.stringify({ choices: [{ index: 0, delta, finish_reason: end }] })}\n\n`;
  const endless = JSON.stringify(body.messages.at(-1)).includes('Think for ever');
  response.setHeader('content-type', 'text/event-stream').write(chunk({ content: endless ? 'Let me think. '.repeat(40) : 'Good evening.' }));
  if (!endless) response.end(`${chunk({}, 'stop')}data: [DONE]\n\n`);
}).listen(0, '127.0.0.1');
await once(helper, 'listening');
const helperUrl = `http://127.0.0.1:${helper.address().port}`;

async function startNode(name, args, control = '127.0.0.1:0', more = {}) {
  const common = ['--json', '--data-dir', join(scratch, name)];
  const child = spawn(PAGI, [...common, ...args, '--no-mdns', '--listen', '/ip4/127.0.0.1/tcp/0', '--control', control],
    { env: { ...env, ...more }, stdio: ['ignore', 'pipe', 'inherit'] });
  children.push(child);
  const ready = JSON.parse(await once(createInterface(child.stdout), 'line', { signal: AbortSignal.timeout(60_000) }));
  const headers = { authorization: `Bearer ${readFileSync(join(scratch, name, 'token'), 'utf8').trim()}`, 'content-type': 'application/json' };
  async function api(path, body) {
    const response = await fetch(ready.control + path, { method: body ? 'POST' : 'GET', headers, body: JSON.stringify(body) });
    assert(response.ok, `${path}: ${await response.clone().text()}`);
    return response.json();
  }
  const pagi = async (...words) => JSON.parse((await promisify(execFile)(PAGI, [...common, ...words], { env })).stdout);
  const login = async (...words) => (await pagi('ui', '--no-open', ...words)).url;
  return { ...ready, child, api, pagi, login };
}

const stopNode = child => child.kill() && once(child, 'exit');

async function cpuPercent({ child }) {
  // User and system time, in hundredths of a second.
  const ticks = () => readFileSync(`/proc/${child.pid}/stat`, 'utf8').split(') ')[1].split(' ').slice(11, 13).reduce((a, b) => +a + +b);
  const before = ticks();
  await sleep(CPU_SECONDS * 1000);
  return (ticks() - before) / CPU_SECONDS;
}

const browser = await chromium.launch({ executablePath: CHROMIUM, args: ['--disable-gpu', '--disable-quic'] });
async function newPage(options) {
  const made = await browser.newPage(options);
  made.on('pageerror', error => faults.push(`script: ${error.stack}`));
  made.on('console', message => /Content.Security.Policy/.test(message.text()) && faults.push(message.text()));
  made.on('response', response => response.status() === 403 && faults.push(`asked for what is not granted: ${response.url()}`));
  made.on('request', request => /document|script|stylesheet/.test(request.resourceType()) && assets.add(new URL(request.url()).pathname));
  return made;
}
const desk = await newPage({ viewport: DESK });
// The one that the helpers below act on.
let page = desk;

const find = (selector, hasText) => page.locator(selector, { hasText }).first();
const see = (selector, text) => find(selector, text).waitFor();
const gone = (selector, text) => find(selector, text).waitFor({ state: 'detached' });
const press = (name, within = page) => within.getByRole('button', { name, exact: true }).first().click();
const type = (label, text) => page.locator('main, dialog').getByLabel(label).last().fill(text);
const confirm = async name => { await press(name, find('dialog')); await gone('dialog'); };
const give = async goal => { await type('Goal', goal); await press('Send'); };
const idle = () => see('.composer .primary:not([aria-disabled])');
const offered = () => page.locator('nav a:not([hidden])').evaluateAll(links => links.map(a => a.hash.slice(2)));

async function open(name) {
  await find(`nav [href="#/${name}"]`).click();
  await see('main:not([aria-busy]) h1', name);
  assert.equal(await find('#notice').textContent(), '');
}

/** Screenshots and axe, in both themes and at phone width. */
async function inspect(name) {
  await gone('fieldset[disabled]');
  if (!await page.evaluate(() => 'axe' in window)) await page.evaluate(axe.source);
  for (const [look, colorScheme, size] of [['phone', 'light', PHONE], ['dark', 'dark', DESK], ['light', 'light', DESK]]) {
    await page.setViewportSize(size);
    await page.emulateMedia({ colorScheme });
    await page.screenshot({ path: `shots/${name}-${look}.png`, caret: 'initial' });
    const found = await page.evaluate(async () => [
      ...(await axe.run({ resultTypes: ['violations'] })).violations.map(({ id, impact, nodes }) => `${id} (${impact}) at ${nodes[0].target}`),
      ...document.documentElement.scrollWidth > innerWidth ? ['wider than the screen'] : []]);
    faults.push(...found.map(fault => `${name}, ${look}: ${fault}`));
  }
}

let node, second, twin;
const day = {
  async 'first start, with a link that works once'() {
    node = await startNode('first', ['run']);
    const began = performance.now();
    const link = await node.login();
    await page.goto(link, { waitUntil: 'commit' });
    await page.waitForFunction(() => document.querySelector('main input'));
    console.log(`     first usable page: ${Math.round(performance.now() - began)} ms after \`pagi ui\`, in a running browser`);
    assert(!page.url().includes('login'));
    const stranger = await browser.newPage();
    await stranger.goto(link);
    await stranger.getByRole('heading', { name: 'Log in from your terminal' }).waitFor();
    await stranger.close();
    await inspect('welcome');
    for (const name of ['approvals', 'tools', 'swarm', 'playbook', 'usage', 'settings']) await open(name);
    await find('.brand').click();
    await see('h1', 'Welcome');
    await type('Name', 'Ada');
    await page.keyboard.press('Enter');
    await see('.hello');
    await inspect('hello');
    [twin] = await node.api('/twins');
  },
  async 'the offer of a model, declined'() {
    await press('No, thanks');
    await gone('section', 'Get a small model?');
    assert.equal((await node.api('/models/offer')).open, false);
  },
  async 'a goal'() {
    await give("Check this machine's health and report anything above 80%");
    await see('.answer', 'memory');
    await see('.sources', 'from the tool system_monitor');
  },
  async 'a question with choices (made up in the browser)'() {
    const choices = ['Tell the time', MARKUP].map(label => ({ tool: 'clock', parameters: {}, label }));
    const sources = [{ type: 'note', id: '1', ts: '2001-05-15T12:00:00Z' }, { type: 'model', name: 'small-model' }];
    const endings = {
      Vague: { status: 'unsure', output: `Which do you mean?\n1. Tell the time\n2. ${MARKUP}`, choices },
      2: { status: 'completed', output: 'The second. Anything else?', choices, sources },
      none: { status: 'waiting', output: 'A call waits.' },
    };
    const sent = [];
    await page.route('**/interact/*', route => {
      sent.push(route.request().postDataJSON());
      const done = { steps: [], engine: 'planner', duration_ms: 1, ...endings[sent.at(-1).goal] };
      return route.fulfill({ contentType: 'text/event-stream', body: `event: done\ndata: ${JSON.stringify(done)}\n\n` });
    });
    await idle();
    await give('Vague');
    await see('.badge.warn', 'unsure');
    assert.deepEqual(await page.locator('.choices button').allTextContents(), ['Tell the time', MARKUP, 'None of these']);
    await type('Goal', 'Half a thought');
    await press(MARKUP);
    await see('.mine', MARKUP);
    await see('.sources', /from your note of .*2001; the model's own words \(small-model\), not checked/);
    await inspect('question');
    await press('None of these');
    await see('.badge.warn', 'waiting');
    assert.equal(await page.locator('.choices').count(), 0);
    assert.equal(await find('textarea').inputValue(), 'Half a thought');
    assert.deepEqual(sent.map(({ goal }) => goal), ['Vague', '2', 'none']);
    assert(sent.every(({ conversation }) => conversation && conversation === sent[0].conversation));
    await page.unroute('**/interact/*');
  },
  async 'an approval refused, and one given'() {
    const parameters = { type: 'object', required: ['message'], properties: { message: { type: 'string' } } };
    const tool = { name: 'send_alert', description: 'Sends an alert', plugin_url: helperUrl, endpoint: '/alert', parameters };
    await node.api('/register_tool', { twin_id: twin.twin_id, tool });
    await give(ALERT);
    await see('.approval', 'send_alert');
    await inspect('asking');
    await press('Refuse');
    await see('.settled', 'refused');
    await idle();
    assert.equal(alerts.length, 0);
    await give(ALERT);
    await see('.approval');
    await open('approvals');
    const shown = await find('.approval .arguments dd').textContent();
    await inspect('waiting');
    await press('Allow once');
    await see('.settled', 'done');
    assert.deepEqual(alerts.map(alert => (alert.parameters ?? alert).message), [shown]);
  },
  async 'a schedule made, and its result read'() {
    await open('schedules');
    const add = async (goal, when) => { await type('Goal', goal); await type('When', when); await press('Add schedule'); };
    await add('What is 6 * 7?', 'once upon a time');
    await see('form .problem');
    await inspect('problem');
    await add('Check the disk and tell me if it is above 80%', 'every weekday at 9:00');
    await press('Pause');
    await press('Resume');
    await add('What is 6 * 7?', 'in 2 seconds');
    await see('.row strong', '6 * 7');
    await type('Goal', 'Half a thought');
    await see('.run .text', '42');
    assert.equal(await find('main input').inputValue(), 'Half a thought');
    await open('messages');
    await see('.message .text', '42');
  },
  async 'a memory added, edited and forgotten'() {
    await open('memory');
    await type('Search', 'Anna');
    await see('.empty');
    for (const [action, text] of [['Add a memory', 'Anna likes tea'], ['Edit', 'Anna likes coffee']]) {
      await press(action);
      await type('Text', text);
      await confirm('Save');
      await see('.row', text);
    }
    await press('Forget');
    await confirm('Forget');
    await see('.empty');
    await type('Search', '');
  },
  async 'a tool switched off and on'() {
    await open('tools');
    await type('Find a tool', 'clock');
    for (const checked of [true, false]) await page.getByRole('switch', { name: 'Allow clock', checked }).click();
    await type('Find a tool', '');
  },
  // Before the second node comes, which might be elected in this one's place.
  async 'a lesson taken back'() {
    await open('playbook');
    await press('Take back', find('.revision .lesson', 'health'));
    await type('Why', 'It should look at processes too');
    await inspect('dialog');
    await confirm('Take back');
    await see('.lesson .badge', 'taken back');
    assert((await node.api('/artifacts')).some(lesson => lesson.reverted));
  },
  async 'a second node joins in the picture'() {
    await open('swarm');
    await press('Invite a machine');
    await see('dialog textarea', node.listen[0]);
    await confirm('Cancel');
    second = await startNode('second', ['up', '--name', 'Grace', '--bootstrap', node.listen[0]]);
    await see('.node.direct', 'Grace');
    assert.equal(await page.locator('.node').count(), 2);
  },
  async 'markup stays text, and a button stays under the pointer'() {
    await open('messages');
    const write = body => second.api(`/messages/${second.twin_id}`, { to_did: twin.did, body });
    await write(MARKUP);
    await see('.message', MARKUP);
    assert.equal(await page.locator('.message :is(img, b)').count(), 0);
    const reply = find('.message', MARKUP).getByRole('button');
    await reply.hover();
    const place = await reply.boundingBox();
    await write('The backup is done.');
    await see('[href="#/messages"] .count', String((await node.api(`/messages/${twin.twin_id}?unread=true`)).length));
    await page.screenshot({ caret: 'initial' });
    assert.deepEqual(await reply.boundingBox(), place);
    await reply.click();
    await type('Text', 'Thank you');
    await confirm('Send');
    await see('.message', 'The backup is done.');
    await see('.row', 'To Grace');
  },
  async 'every page, in both themes and at phone width'() {
    for (const name of PAGES) { await open(name); await inspect(name); }
  },
  async 'a hostile call and questions of servers (made up in the browser)'() {
    const call = { ...(await node.api('/approvals')).calls[0], state: 'waiting', server: 'files' };
    const properties = { copies: { type: 'integer' }, paper: { enum: ['A4', 'A5'], default: 'A5' }, staple: { type: 'boolean', default: false } };
    const calls = [
      { ...call, id: 93, question: { message: 'Broken', schema: { properties: { a: null } } } },
      { ...call, id: 92, question: { message: 'How shall it be printed?', schema: { properties } } },
      { ...call, id: 91, origin: 'peer', after_outside_text: true, parameters: { path: 'a\u202etxt.sh\u{e0041}', text: `${MARKUP.repeat(4)}END` } }];
    await page.route('**/approvals', route => route.fulfill({ json: { calls, rules: [] } }));
    await open('approvals');
    for (const text of ['aU+202Etxt.shU+E0041', `${MARKUP}END`, 'text from outside', 'Another node', 'cannot be read']) await see('.approval', text);
    await inspect('hostile');
    await type('copies', '2');
    const [sent] = await Promise.all([page.waitForRequest('**/approvals/92'), press('Send answer')]);
    assert.deepEqual(sent.postDataJSON().values, { copies: 2, paper: 'A5', staple: false });
    await page.unroute('**/approvals');
  },
  async 'size, and the cost of an open page'() {
    let bytes = 0;
    for (const path of assets) bytes += gzipSync(await (await fetch(node.control + path)).arrayBuffer()).length;
    console.log(`     ${assets.size} assets: ${(bytes / 1000).toFixed(1)} KB with gzip`);
    assert(bytes <= 300_000);
    await page.goto('about:blank');
    const closed = await cpuPercent(node);
    await page.goto(`${node.control}/#/swarm`);
    await see('.map');
    const opened = await cpuPercent(node);
    console.log(`     node CPU: ${closed.toFixed(2)} % of a core without a page, ${opened.toFixed(2)} % with the swarm page, which polls`);
    if (opened - closed >= 1) faults.push('an open page costs 1 % of a core or more');
  },
  async 'the node goes away, the login ends, and the draft is kept'() {
    await open('talk');
    await type('Goal', 'Say good evening');
    await stopNode(node.child);
    await see('#notice', 'does not answer');
    await inspect('away');
    node = await startNode('first', ['run'], new URL(node.control).host, { PAGI_LLM_URL: `${helperUrl}/v1`, PAGI_LLM_MODEL: 'small-model' });
    await see('h1', 'Your login has ended');
    await inspect('ended');
    await page.goto(await node.login());
    assert.equal(await find('textarea').inputValue(), 'Say good evening');
  },
  async 'with a model: a dropped file, the stop button, and the cost'() {
    const dataTransfer = await page.evaluateHandle(() => {
      const transfer = new DataTransfer();
      transfer.items.add(new File(['milk'], 'list.txt'));
      return transfer;
    });
    await find('.talk').dispatchEvent('drop', { dataTransfer });
    await press('Send');
    await see('.mine', /list\.txt: baf/);
    await see('.answer', 'Good evening.');
    await give('Think for ever');
    await see('.answer', 'Let me think');
    await press('Stop');
    await idle();
    await inspect('stopped');
    await open('usage');
    await type('small-model', '3');
    await see('td:last-child', /\d/);
    await inspect('cost');
  },
  async 'a phone is paired from the settings'() {
    await page.goto(await node.login('settings'));
    await find('summary', 'Network').click();
    await type('IP address', '127.0.0.1');
    await press('Pair a phone');
    await see('.pairing img');
    await inspect('pairing');
    const [link, fingerprint] = await page.locator('.pairing code').allTextContents();
    const socket = connect({ host: '127.0.0.1', port: new URL(link).port, rejectUnauthorized: false });
    await once(socket, 'secureConnect');
    assert.equal(socket.getPeerCertificate().fingerprint256, fingerprint);
    socket.destroy();
    page = await newPage({ viewport: PHONE, hasTouch: true, ignoreHTTPSErrors: true });
    await page.goto(link);
    await see('.empty', 'Nothing waits');
    assert.deepEqual(await offered(), ['approvals', 'settings']);
    await desk.locator('.pairing').waitFor({ state: 'detached' });
  },
  async 'after a restart the phone answers an approval, and is thrown out'() {
    await stopNode(node.child);
    await see('#notice', 'does not answer');
    node = await startNode('first', ['run'], new URL(node.control).host);
    await see('[data-link=live]');
    await node.api(`/interact/${twin.twin_id}`, { goal: ALERT });
    await see('.approval', 'send_alert');
    await inspect('paired');
    await page.setViewportSize(PHONE);
    assert.deepEqual(await page.locator('.approval button').allTextContents(), ['Allow once', 'Refuse']);
    await Promise.all([page.waitForResponse('**/approvals/*'), find('button', 'Allow once').tap()]);
    await gone('.approval');
    assert.equal(alerts.length, 2);
    await node.pagi('phone', 'remove', 'phone');
    await see('h1', 'This phone is not paired');
    await inspect('unpaired');
    assert.equal((await node.pagi('phone', 'list')).url, null);
    assert.equal(await find('#notice').textContent(), '');
  },
  async 'the phone is paired again with a pasted link'() {
    await type('paste the link', (await node.pagi('phone', 'pair', '--address', '127.0.0.1')).url);
    await press('Pair');
    await see('.empty', 'Nothing waits');
    await page.close();
    page = desk;
  },
  async 'other users see what they were granted, and log out'() {
    for (const [name, options, pages] of [
      ['reader', [], PAGES.filter(name => !['talk', 'tools'].includes(name))],
      ['asker', ['--rights=ask'], ['talk', 'settings']],
      ['anna', ['--rights=read,ask,approve', '--twin=Ada'], [...PAGES.slice(0, 5), 'settings']],
    ]) {
      const { token } = await node.pagi('token', 'create', name, ...options);
      await page.goto(await node.login('settings', '--control', node.control, '--token', token));
      await see('main', `logged in as ${name}`);
      assert.deepEqual(await offered(), pages);
      for (const one of pages) {
        await open(one);
        if (one === 'talk') await give(`What is ${name.length} * 111?`).then(() => see('.answer', String(name.length * 111)));
      }
      const headers = { authorization: `Bearer ${await page.evaluate(() => localStorage.token)}` };
      await press('Log out');
      await see('h1', 'Log in from your terminal');
      assert.equal((await fetch(`${node.control}/whoami`, { headers })).status, 401);
    }
    await page.goto(await node.login('settings'));
    await press('Revoke', find('.row', 'asker'));
    await confirm('Revoke');
    await gone('.row', 'asker');
    await inspect('tokens');
  },
};

try {
  rmSync('shots', { recursive: true, force: true });
  for (const [name, step] of Object.entries(day)) {
    await step();
    console.log(`ok   ${name}`);
  }
} catch (error) {
  faults.push(error.stack);
  await page.screenshot({ path: 'shots/failure.png' });
} finally {
  await browser.close();
  helper.close().closeAllConnections();
  await Promise.all(children.map(stopNode));
  rmSync(scratch, { recursive: true });
}
for (const fault of faults) console.error(`FAIL ${fault}`);
console.log(`${faults.length} faults; screenshots are in ${join(process.cwd(), 'shots')}`);
process.exitCode = faults.length ? 1 : 0;
