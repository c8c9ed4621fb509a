// What a twin remembers.
import { emit, get, may, post, twinName, url } from './api.js';
import { ask, button, empty, field, h, input, list, meta, row, set, time } from './dom.js';

export default function memory(twin) {
  const forget = entry => post(url`/memory/${twin}/forget`, { id: entry.id });
  const edits = may('ask', 'approve');
  const copies = () => meta('Copies of the old text in the conversation and the logs are removed too.');
  function edit(entry) {
    const text = set(h('textarea', entry?.content), { rows: 5, required: true });
    ask(entry ? 'Edit memory' : 'Add a memory', [field('Text', text), entry && copies()], 'Save', async () => {
      // Forgetting also removes identical notes, so it would take an unchanged text with it.
      if (text.value === entry?.content) return;
      // Add first: a failure in between then loses nothing.
      await post(url`/memory/${twin}`, { role: entry?.role ?? 'user', content: text.value });
      if (entry) await forget(entry);
    });
  }
  const entries = list('.rows', entry => row(
    [h('p.text', entry.content), meta({ goal: 'You', answer: twinName(twin) }[entry.kind] ?? 'Note', time(entry.ts))],
    edits && button('Edit', () => edit(entry), '.quiet'),
    edits && button('Forget', () => ask('Forget this?', [h('p.text', entry.content), copies()], 'Forget', () => forget(entry)), '.quiet'),
  ), empty('Nothing found', 'Goals, answers and what you add are kept here.'));
  let typing, limit = 50;
  const query = input({ type: 'search', oninput() { clearTimeout(typing); typing = setTimeout(emit, 200, 'changed'); } });
  const more = set(button('Show more', () => { limit += 100; }), { hidden: true });
  return {
    lead: `What ${twinName(twin)} remembers and may use for later goals.`,
    view: [h('.inline', field('Search', query), edits && button('Add a memory', () => edit())), entries, more],
    events: /memory/,
    async load() {
      const found = query.value.trim() ? await get(url`/memory/${twin}/search?q=${query.value}&limit=${limit}`)
        : (await get(url`/memory/${twin}?limit=${limit}`)).reverse();
      entries.show(found.map(({ score, ...entry }) => entry));
      more.hidden = found.length < limit;
    },
  };
}
