// The playbook's history as a graph: who taught what, and taking it back.
import { get, may, post, state, twinName, url } from './api.js';
import { ask, badge, button, capital, details, empty, exact, facts, field, h, input, list, meta, row, section, set, short, svg, time } from './dom.js';

/** Gives each revision, newest first, a lane, and the lanes of the lines that meet it or pass it. */
function withLanes(revisions) {
  const lanes = [];
  let width = 1;
  const take = cid => {
    const lane = [lanes.indexOf(cid), lanes.indexOf(null), lanes.length].find(index => index >= 0);
    lanes[lane] = cid;
    width = Math.max(width, lanes.length);
    return lane;
  };
  return revisions.map(revision => {
    const head = !lanes.includes(revision.cid);
    const lane = take(revision.cid);
    lanes[lane] = null;
    const passing = lanes.flatMap((cid, index) => (cid ? [index] : []));
    return { ...revision, head, lane, passing, down: revision.parents.map(take) };
  }).map(revision => ({ ...revision, width }));
}

function graph({ head, lane, passing, down, width }) {
  const x = index => 10 + index * 16;
  const line = (from, y1, to, y2) => set(svg('line'), { x1: x(from), y1, x2: x(to), y2 });
  return set(svg('svg',
    !head && line(lane, 0, lane, 28), passing.map(other => line(other, 0, other, '100%')),
    down.map(to => [line(lane, 28, to, 52), line(to, 52, to, '100%')]),
    set(svg(head ? 'circle.head' : 'circle'), { cx: x(lane), cy: 28, r: 6 })), { width: x(width), 'aria-hidden': 'true' });
}

const withReason = (label, lesson, effect, action) => button(label, () => {
  const reason = input({ required: true, maxlength: 200 });
  ask(`${label} this lesson?`, [h('p', exact(lesson.critique)), meta(effect), field('Why', reason)], label, () => action(reason.value));
});

function lessonRow(lesson) {
  const { cid, status, reverted, evidence } = lesson;
  const undoes = lesson.delta?.revert?.length > 0;
  const revert = target => reason => post('/playbook/revert', { cids: [target], reason });
  const changes = Object.entries(lesson.delta ?? {}).filter(([, part]) => part?.length !== 0);
  return h('.lesson', row([
    h('strong', undoes ? 'An earlier change was undone' : exact(capital(lesson.critique))), ' ',
    reverted ? badge('taken back', 'warn') : status !== 'merged' && badge(status),
    meta(`${undoes ? 'By' : 'Taught by'} ${lesson.teacher}`, undoes && exact(lesson.critique), lesson.reason, lesson.elsewhere),
  ], may('admin') && [
    status === 'merged' && !undoes && (reverted
      ? withReason('Bring back', lesson, 'Every twin of the swarm will use it again.', revert(reverted.by))
      : withReason('Take back', lesson, 'No twin of the swarm will use it. It stays in the history.', revert(cid))),
    status === 'review' && [
      button('Approve', () => ask('Approve this lesson?', h('.arguments', exact(Object.fromEntries(changes))), 'Approve',
        () => post(url`/artifacts/${cid}/approve`))),
      withReason('Reject', lesson, 'It will not be merged.', reason => post(url`/artifacts/${cid}/reject`, { reason }))],
  ]), details(h('span.meta', 'What it changes'), h('.stack', h('.arguments', exact(Object.fromEntries(changes))), facts([
    ['Rests on', [evidence?.status, evidence?.tools?.join(', '), evidence?.note].filter(Boolean).join(' · ')],
    ['Signed by', lesson.author], ['CID', cid]]))));
}

const changeCount = ({ length }) => `${length} ${length === 1 ? 'change' : 'changes'}`;

const revisionRow = revision => h('.revision', graph(revision), h('.card.stack', revision.ts
  ? [h('p.meta', `Revision ${revision.lamport} · ${time(revision.ts)} · ${revision.lessons.length ? changeCount(revision.lessons) : revision.summary} `, revision.current && badge('in use', 'good')),
    revision.lessons.map(lessonRow)]
  : meta('The playbook that this swarm began with')));

export default function playbook() {
  const history = list('', revisionRow, empty('Nothing learned yet', 'When a twin reaches a new kind of goal, it offers the swarm a lesson.'));
  const waiting = list('', lessons => section('Waiting', h('.rows', lessons.map(lessonRow))));
  const refused = list('', lessons => section('Not taken', h('.rows', lessons.map(lessonRow))));
  let limit = 25;
  const more = set(button('Show more', () => { limit += 25; }), { hidden: true });
  return {
    lead: 'What the swarm has learned, and from whom. The Master Orchestrator can take a lesson back.',
    view: [waiting, history, more, refused],
    events: /playbook|artifact/,
    async load() {
      const [log, artifacts, swarm, twins] = await Promise.all(
        [`/playbook/log?limit=${limit}`, '/artifacts?limit=200', '/swarm', '/swarm/twins'].map(get));
      for (const cid of log.flatMap(revision => revision.merged)) {
        if (!artifacts.some(one => one.cid === cid)) await get(url`/artifacts/${cid}`).then(one => artifacts.push(one), () => {});
      }
      const teacher = did => (did === swarm.node.did ? 'this node' : state.twins.some(twin => twin.did === did) ? twinName(did)
        : `${twins.find(twin => twin.did === did)?.name ?? ''} ${short(did)}`);
      const lessons = artifacts.map(one => ({ ...one, teacher: teacher(one.author) }));
      const revisions = log.map(one =>
        ({ ...one, current: one.cid === swarm.playbook, lessons: lessons.filter(({ cid }) => one.merged.includes(cid)) }));
      more.hidden = log.length < limit;
      if (log.at(-1)?.lamport === 1) revisions.push({ cid: log.at(-1).parents[0], parents: [] });
      history.show(withLanes(revisions));
      for (const [group, states] of [[waiting, /review|pending/], [refused, /rejected/]]) {
        const some = lessons.filter(one => states.test(one.status));
        group.show(some.length ? [some] : []);
      }
    },
  };
}
