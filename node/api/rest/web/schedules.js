// Goals by time and by event, and what came of them.
import { emit, get, may, post, remove, twinName, url } from './api.js';
import {
  ask, badge, button, capital, empty, field, form, h, input, list, meta, option, prose, row, say, section, select, set, submit, time,
} from './dom.js';

const MEANINGS = { quiet: 'The condition did not hold', interrupted: 'The node stopped during this run' };

const scheduleRow = ({ id, goal, when, state, next = [], zone, twin_id: twin, missed, note, webhook, to_did: to }) => row([
  h('strong', goal), ' ', badge(state),
  meta(capital(when), zone, twin && twinName(twin), missed === 'skip' && 'Skips missed runs'),
  state === 'active' && next.length > 0 && meta(`Next: ${time(next[0])}`, next.slice(1).map(time)),
  (webhook || to) && meta('Results also go to', webhook, to),
  note && h('p.meta', prose(note)),
], may('ask', 'approve') && [
  state === 'active' && button('Pause', () => post(url`/schedules/${id}/pause`)),
  state === 'paused' && button('Resume', () => post(url`/schedules/${id}/resume`)),
  button('Delete', () => ask('Delete this schedule?', h('p', goal), 'Delete', () => remove(url`/schedules/${id}`)), '.quiet'),
]);

const runRow = run => h('.run',
  row([h('strong', run.goal), meta(time(run.due_at), MEANINGS[run.status])], badge(run.status)),
  h('p.text', prose(run.output)),
  run.status === 'waiting' && set(h('a', 'Answer it under Approvals'), { href: '#/approvals' }),
  run.delivery_error && h('p.warning', `Not delivered: ${run.delivery_error}`));

export default function schedules(twin) {
  const goal = input({ required: true, placeholder: 'Check the disk and tell me if it is above 80%' });
  const when = input({ required: true, placeholder: 'every weekday at 9:00' });
  const missed = select([['run', 'Run it once, late'], ['skip', 'Skip it']]);
  const which = set(select([['', 'All schedules']]), { 'aria-label': 'Show runs of', onchange: () => emit('changed') });
  const planned = list('.rows', scheduleRow, empty('No schedules yet', 'No model is asked while nothing is due.'));
  const runs = list('.rows', runRow, meta('Nothing has run yet. Results appear here and under Messages.'));
  async function add() {
    await post('/schedules', { goal: goal.value, when: when.value, missed: missed.value, twin_id: twin });
    goal.value = when.value = '';
    say('Schedule added');
  }
  return {
    lead: 'Goals that run by themselves, at a time or on an event.',
    view: [
      may('ask', 'approve') && form('.card.stack', add, field('Goal', goal),
        h('.inline', field('When', when), field('If a run is missed', missed), submit('Add schedule')),
        h('p.meta', prose('Such as `in 20 minutes`, `tomorrow at 9`, `0 8 * * 1`, `on change in /folder` or `on playbook_updated`.'))),
      section('Planned', planned), h('section', row(h('h2', 'Runs'), which), runs),
    ],
    events: /^schedule_/,
    async load() {
      const all = await get('/schedules');
      planned.show(all);
      const unlisted = new Map(all.map(one => [String(one.id), one.goal.slice(0, 40)]));
      for (const one of [...which.options].slice(1)) if (!unlisted.delete(one.value)) one.remove();
      which.append(...[...unlisted].map(option));
      runs.show(await get(`/schedules/runs?limit=50${which.value && url`&schedule=${which.value}`}`));
    },
  };
}
