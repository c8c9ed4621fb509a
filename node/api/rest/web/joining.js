// Nodes that ask to join: a card for each, on every page.
import { get, may, post, readsAll } from './api.js';
import { ask, button, exact, facts, h, list, row, set } from './dom.js';

const admit = ({ did, name, code }) => ask('Let this machine in?',
  [h('p', 'Anybody can claim a name. Say yes only if the other machine shows this code.'),
    facts([['Code', h('code', code)], ['Calls itself', exact(name)], ['Identity', did]])],
  'Let in', () => post('/swarm/admissions', { node: code }));

const card = request => h('article.card', row(
  [h('strong', exact(request.name), ' wants to join'), ', with the code ', h('code', request.code)],
  may('admin') && [button('Let in…', () => admit(request), '.primary'),
    button('Refuse', () => post('/swarm/revocations', { targets: [request.did] }))]));

const cards = list('.stack', card);

/** The cards. They are hidden while nobody asks. */
export const joinCards = set(h('section', cards), { 'aria-label': 'Requests to join', hidden: true });

/** Brings the cards up to date. */
export async function loadJoinRequests() {
  const requests = readsAll() ? (await get('/swarm/members')).requests : [];
  cards.show(requests);
  joinCards.hidden = requests.length === 0;
}
