// The frame around the pages: routes, the chosen twin, and when to read again.
// A page is a function that returns { title?, lead, view, load, events?, poll?, enter?, hear? }.
import { AWAY, ON_PHONE, follow, get, logIn, may, on, readsAll, state, twinName, url } from './api.js';
import { capital, count, field, fill, form, h, input, option, problem, prose, say, set, submit, svg } from './dom.js';
import approvals, { waitingCalls } from './approvals.js';
import { joinCards, loadJoinRequests } from './joining.js';
import memory from './memory.js';
import messages from './messages.js';
import { loadOffer, offerCard } from './offer.js';
import playbook from './playbook.js';
import schedules from './schedules.js';
import settings, { applyTheme } from './settings.js';
import swarm from './swarm.js';
import talk, { welcome } from './talk.js';
import tools from './tools.js';
import usage from './usage.js';

const PAGES = { talk, approvals, schedules, messages, memory, tools, swarm, playbook, usage, settings };
const NEED_TWIN = ['talk', 'schedules', 'messages', 'memory'];
const granted = name => ({
  talk: may('ask'), approvals: may('approve') || may('read'), tools: may('admin'),
  swarm: readsAll(), playbook: readsAll(), usage: readsAll(), settings: true,
}[name] ?? may('read'));
const ring = (x, y, r) => `M${x - r} ${y}a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0`;
const ICONS = {
  talk: 'M4 5h16v11H9l-5 4z',
  approvals: 'M12 3l8 3v6c0 4-3 7-8 9-5-2-8-5-8-9V6zM9 12l2 2 4-4',
  schedules: `${ring(12, 12, 9)}M12 7v5l3 2`,
  messages: 'M3 5h18v14H3zM3 7l9 6 9-6',
  memory: 'M6 3h12v18l-6-4-6 4z',
  tools: 'M3 8h18v12H3zM8 8V4h8v4M3 13h18M12 12v3',
  swarm: `${ring(12, 6, 3)}${ring(5, 18, 3)}${ring(19, 18, 3)}M10 9l-3 6M14 9l3 6M8 18h8`,
  playbook: 'M12 6C10 4 6 4 3 5v14c3-1 7-1 9 1 2-2 6-2 9-1V5c-3-1-7-1-9 1v14',
  usage: 'M5 20v-8M12 20V4M19 20V9',
  settings: `${ring(9, 7, 3)}${ring(15, 17, 3)}M3 7h3M12 7h9M3 17h9M18 17h3`,
};

const $ = selector => document.querySelector(selector);
const main = $('main');
// Pages are kept, so that a draft and a running goal outlast a look at another page.
const made = new Map();
let page, link, waiting = 0;

function route() {
  const names = Object.keys(PAGES).filter(granted);
  const name = names.find(name => location.hash === `#/${name}`) ?? names[0];
  const key = `${name} ${state.twin}`;
  if (!made.has(key)) {
    const make = !state.twin && NEED_TWIN.includes(name) ? welcome : PAGES[name];
    made.set(key, { title: capital(name), ...make(state.twin) });
  }
  if (page === made.get(key)) return;
  page = made.get(key);
  main.ariaBusy = 'true';
  fill(main, h('header', set(h('h1', page.title), { tabindex: -1 }), h('p', page.lead)), joinCards, name === names[0] && offerCard(), page.view);
  for (const a of $('nav').children) a.ariaCurrent = a.hash === `#/${name}` ? 'page' : null;
  scrollTo(0, 0);
  if (document.activeElement !== $('#twin')) $('h1').focus({ preventScroll: true });
  page.enter?.();
}

async function loadFrame() {
  const before = JSON.stringify(state.me);
  [state.me, state.twins, state.approvals] = await Promise.all(['/whoami', '/twins', '/approvals'].map(get));
  if (link === 'ended') return;
  // The next user of this tab must not find the pages of the last one.
  if (JSON.stringify(state.me) !== before) made.clear();
  for (const a of $('nav').children) a.hidden = !granted(a.hash.slice(2));
  const ids = state.twins.map(twin => twin.twin_id);
  state.twin = [state.twin, localStorage.getItem('twin'), ids[0]].find(id => ids.includes(id));
  if ($('#twin').textContent !== ids.map(twinName).join('')) fill($('#twin'), ids.map(id => option([id, twinName(id)])));
  Object.assign($('#twin'), { value: state.twin, hidden: !state.twin || !NEED_TWIN.some(granted) });
  if (waitingCalls().length > waiting) say(`${count(waitingCalls().length, 'approval')} waiting`);
  waiting = waitingCalls().length;
  for (const place of ['#menu', '[href="#/approvals"]']) fill($(`${place} .count`), waiting || '');
  $('#side').hidden = false;
  route();
  document.title = `${waiting ? `(${waiting}) ` : ''}${page.title} · pagi`;
}

async function loadUnread() {
  const { length } = state.twin && may('read') ? await get(url`/messages/${state.twin}?unread=true&limit=10`) : [];
  fill($('[href="#/messages"] .count'), length > 9 ? '9+' : length || '');
}

function notify(error) {
  const notice = error && problem(error);
  if (notice?.textContent !== $('#notice').textContent) fill($('#notice'), notice);
}

// One read at a time, so that an old answer never replaces a newer one.
let reading, again;
async function refresh(whole = true) {
  if (link !== 'live' || document.hidden) return;
  again ||= reading;
  if (reading) return;
  reading = true;
  try {
    if (whole) await loadFrame();
    await Promise.all([page?.load?.(), whole && loadUnread(), whole && loadOffer(), loadJoinRequests()]);
    const stopped = state.twins.find(twin => twin.twin_id === state.twin)?.stopped;
    if (link === 'live') notify(stopped && { title: 'This twin is stopped', detail: stopped, next: 'See `pagi resume --help`.' });
  } catch (error) {
    if (error.status === 401) setLink('ended');
    else if (link !== 'ended') notify(error);
  }
  reading = false;
  if (again) {
    again = false;
    refresh();
  } else main.ariaBusy = null;
}

// A page on the home screen has no address bar, and may not share the browser's login.
function pairingForm() {
  const address = input({ required: true, type: 'url', pattern: 'https://.+/#login=.+' });
  // The whole link counts, since the port may be a new one.
  return form('.stack', () => location.assign(address.value), field('Or paste the link', address), submit('Pair'));
}

function setLink(now) {
  document.body.dataset.link = link = now;
  fill($('#link'), link === 'live' ? 'Connected' : 'Node is away');
  notify(link === 'away' && AWAY);
  if (link !== 'ended') return refresh();
  page = main.ariaBusy = null;
  $('#side').hidden = true;
  $('dialog')?.close();
  const title = ON_PHONE ? 'This phone is not paired' : localStorage.getItem('token') ? 'Your login has ended' : 'Log in from your terminal';
  document.title = `${title} · pagi`;
  fill(main, h('.gate.card.stack', set(h('img'), { src: '/ui/icon.svg', alt: '', width: 48 }),
    set(h('h1', title), { tabindex: -1 }), ON_PHONE
      ? [h('p', prose('Run `pagi phone pair` on your computer and scan the code.')), pairingForm()]
      : [h('p', prose('Run `pagi ui` to open a new link.')), h('p.meta', 'Each link works once. A login lasts until you log out or the node restarts.')]));
  $('h1').focus();
}

let soon;
on('link', setLink);
on('changed', () => refresh());
on('event', event => {
  page?.hear?.(event);
  const matters = event.source === 'approvals' || page?.events?.test(event.event_type)
    || /twin_registered|twin_state|didcomm|schedule_ran|join_requested/.test(event.event_type);
  // Events come in bursts.
  if (matters) soon ??= setTimeout(() => { soon = null; refresh(); }, 300);
});
// No event tells of a peer that left, or of a call that expired or was refused elsewhere.
setInterval(() => {
  const whole = waiting > 0 || $('#notice').hasChildNodes();
  if (whole || page?.poll || !joinCards.hidden) refresh(whole);
}, 8000);

function navigate() {
  if (page) route();
  if (link !== 'live') main.ariaBusy = null;
  refresh();
}
const start = () => logIn().then(follow);

fill($('nav'), Object.keys(PAGES).map(name => set(h('a',
  set(svg('svg', set(svg('path'), { d: ICONS[name] })), { viewBox: '0 0 24 24', 'aria-hidden': 'true' }),
  capital(name), h('span.count')), { href: `#/${name}` })));
$('#skip').onclick = () => $('h1').focus();
$('#menu').onclick = () => { $('#menu').ariaExpanded = $('#menu').ariaExpanded !== 'true'; };
$('nav').onclick = () => { $('#menu').ariaExpanded = false; };
$('#twin').onchange = event => {
  localStorage.setItem('twin', state.twin = event.target.value);
  navigate();
};
addEventListener('hashchange', () => (location.hash.startsWith('#login=') ? start() : navigate()));
addEventListener('storage', event => event.key === 'token' && follow());
document.addEventListener('visibilitychange', follow);
applyTheme();
start();
