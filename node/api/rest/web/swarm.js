// The swarm as this node sees it: a picture, and the same in words.
import { get, may, post } from './api.js';
import { ask, badge, button, count, details, exact, facts, field, h, list, meta, prose, row, section, set, short, stat, svg, time } from './dom.js';

const REACH = { here: 'This node', direct: 'Direct', relayed: 'Through a relay', heard: 'Heard through others' };
const TRAFFIC = new Map([
  ['twin_online', 'A twin announced itself'], ['didcomm_received', 'A private message arrived'],
  ['artifact_published', 'A lesson was offered'], ['playbook_updated', 'The playbook changed'],
  ['task_broadcast', 'A task was offered'], ['mo_elected', 'A Master Orchestrator was elected'],
]);
const MOST_DRAWN = 10;
const BASE58 = '123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz';

// A peer id and a DID end in the same 32 bytes of key, which pairs them before the peer has told its DID.
const keyOf = id => [...id.replace('did:key:z', '')]
  .reduce((sum, digit) => BigInt.asUintN(256, sum * 58n + BigInt(BASE58.indexOf(digit))), 0n);

function nodesOf(swarm, peers) {
  const connected = new Map(peers.filter(peer => peer.admitted !== false).map(peer => [keyOf(peer.peer_id), peer]));
  const ids = new Map([swarm.node.did, ...swarm.nodes.toSorted()].map(did => [keyOf(did), did]));
  for (const [key, peer] of connected) if (!ids.has(key)) ids.set(key, peer.did ?? peer.peer_id);
  return [...ids].map(([key, id], index) => {
    const peer = connected.get(key);
    return {
      id,
      mo: id === swarm.mo,
      reach: index === 0 ? 'here' : !peer ? 'heard' : peer.relayed ? 'relayed' : 'direct',
      addresses: index === 0 ? swarm.node.listen : peer?.addrs ?? [],
      twins: swarm.twins.filter(twin => twin.node === id).map(twin => twin.name ?? short(twin.did)),
    };
  });
}

function picture(nodes) {
  const drawn = [nodes[0], ...nodes.slice(1).sort((a, b) => b.mo - a.mo).slice(0, MOST_DRAWN)];
  const places = drawn.map((_, index) => {
    if (drawn.length === 2) return [index ? 105 : -105, 0];
    // Half a step from straight down, where this node's name stands.
    const angle = (0.25 + (index - 0.5) / (drawn.length - 1)) * 2 * Math.PI;
    return index ? [165 * Math.cos(angle), 155 * Math.sin(angle)] : [0, 0];
  });
  const wires = drawn.map((node, index) => index > 0
    && set(svg(`path.wire.${node.reach}`), { d: `M${places[index]}L${places[0]}`, 'data-node': node.id }));
  const dots = drawn.map((node, index) => set(svg(`g.node.${node.reach}`,
    node.mo && set(svg('circle.crown'), { r: 28 }), set(svg('circle'), { r: 22 }),
    set(svg('text.initial', node.mo ? 'MO' : [...node.twins[0] ?? '·'][0]), { y: 5 }),
    set(svg('text', (node.twins[0] ?? short(node.id)).slice(0, 12)), { y: 45 }),
    set(svg('text.small', index ? short(node.id) : REACH.here), { y: 59 })), { transform: `translate(${places[index]})` }));
  return h('figure.card.map',
    set(svg('svg', wires, dots), {
      viewBox: drawn.length > 3 ? '-215 -190 430 415' : '-215 -70 430 160', role: 'img', 'aria-label': `${count(nodes.length, 'node')}, as listed below`,
    }),
    h('figcaption.meta', nodes.length === 1 ? 'This node is alone. Invite another machine to share lessons and work.' : [
      ['direct', 'relayed', 'heard'].map(reach => h(`span.legend.${reach}`, REACH[reach])), h('span', 'MO: Master Orchestrator'),
      nodes.length > drawn.length && h('span', `${nodes.length - drawn.length} more in the list`)]));
}

const nodeRow = node => h('', details(
  [h('strong', node.twins.join(', ') || short(node.id)), ' ', badge(REACH[node.reach]), ' ', node.mo && badge('Master Orchestrator', 'warn')],
  facts([['Identity', node.id], ['Addresses', node.addresses.length > 0 && node.addresses.map(address => h('', address))]])));

async function invite() {
  const [{ admission }, { name, node }] = await Promise.all([get('/swarm/members'), get('/swarm')]);
  // A swarm that is only a name needs no secret: an address is enough.
  const { link, secret, expires_at: until } = ['name', 'approved'].includes(admission) ? {} : await post('/swarm/invitations');
  const address = node.listen.find(one => !/^\/ip(4\/127\.|6\/::1\/)/.test(one)) ?? node.listen[0];
  const text = set(h('textarea', link ?? `pagi up --swarm '${name}' --bootstrap ${address}`), { readonly: true, rows: 6 });
  ask('Invite a machine', [field(link ? prose('Run `pagi up --join -` on the other machine, and paste this') : 'Run this on the other machine', text),
    meta(admission === 'approved' && 'Its request to join then shows here', secret && 'Whoever reads this can join', until && `Valid until ${time(until)}`)],
  'Copy', () => { text.select(); return navigator.clipboard?.writeText(text.value) ?? document.execCommand('copy'); });
}

export default function swarm() {
  const [numbers, map, nodes] = [list('.stats', stat), list('', picture), list('.rows', nodeRow)];
  const door = list('', ({ reason, next }) => h('p.warning', `This node is not in yet: ${reason}. `, prose(next)));
  const traffic = list('.rows', ({ what, who, ts }) => row(what, meta(who, time(ts))),
    meta('Quiet so far. Messages, lessons and tasks show here as they travel.'));
  const nearby = list('', found => section('Nearby, not in your swarm',
    meta(prose('`pagi up --bootstrap ADDRESS` asks to join one.')), found.map(node => h('p', exact(node.address)))));
  let twins = [], heard = [];
  return {
    lead: 'The machines that learn and work together.',
    view: [door, numbers, map, h('section', row(h('h2', 'Nodes'), may('admin') && button('Invite a machine', invite)), nodes), nearby, section('Live', traffic)],
    events: /twin_online|mo_elected/,
    poll: true,
    hear({ event_type: type, payload, subject, seq, ts }) {
      if (!TRAFFIC.has(type)) return;
      const from = [payload?.node, payload?.from, payload?.author, subject].find(id => typeof id === 'string' && id.startsWith('did:'));
      const node = twins.find(twin => twin.did === from)?.node ?? from;
      traffic.show(heard = [{ seq, ts, what: TRAFFIC.get(type), who: node && short(node) }, ...heard].slice(0, 12));
      const wire = [...map.querySelectorAll('.wire')].find(wire => wire.dataset.node === node);
      if (!wire) return;
      const pulse = set(svg('path.pulse'), { d: wire.getAttribute('d'), pathLength: 1 });
      wire.after(pulse);
      setTimeout(() => pulse.remove(), 1200);
    },
    async load() {
      const [view, peers, members] = await Promise.all([get('/swarm'), get('/peers'), get('/swarm/members')]);
      const all = nodesOf(view, peers);
      twins = view.twins;
      door.show(members.waiting ? [members.waiting] : []);
      nearby.show(members.nearby.length ? [members.nearby] : []);
      numbers.show([['Swarm', view.name], ['Nodes', all.length], ['Twins', twins.length],
        ['Gossip in / out', `${view.stats.received} / ${view.stats.published}`]]);
      map.show([all]);
      nodes.show(all);
      traffic.show(heard);
    },
  };
}
