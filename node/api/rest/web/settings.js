// The node's config.toml in readable form, and the choices that this browser keeps.
import access, { rightsOf } from './access.js';
import { ON_PHONE, follow, get, may, post, state } from './api.js';
import { ask, badge, button, capital, facts, field, fill, h, list, meta, prose, section, select } from './dom.js';
import { newTwin } from './talk.js';

export const applyTheme = () => { document.documentElement.dataset.theme = localStorage.getItem('theme') ?? 'system'; };

/** A line that is commented out shows a default, and the comment after a value says what it does. */
function sectionsOf(toml) {
  const sections = [{ name: 'general', entries: [] }];
  for (const line of toml.split('\n').map(line => line.trim())) {
    const { entries } = sections.at(-1);
    const title = line.match(/^(?:#\s*)?\[+([\w.-]+)\]/);
    const [, off, name, value, help] = line.match(/^(#\s*)?([\w.-]+)\s*=\s*((?:"(?:\\.|[^"\\])*"|'[^']*'|[^#"'])*)#?\s*(.*)/) ?? [];
    if (title) sections.push({ name: title[1], entries: [] });
    else if (name) {
      const entry = entries.find(one => one.name === name) ?? entries[entries.push({ name }) - 1];
      if (!entry.changed) Object.assign(entry, { value: value.trim(), changed: !off });
      entry.help ||= help;
    } else if (/^[^#]/.test(line) && entries.length) entries.at(-1).value += `\n${line}`;
  }
  return sections.filter(({ entries }) => entries.length);
}

const entryRow = ({ name, value, help, changed }) => h('.setting',
  h('', h('strong', name), ' ', changed && badge('set by you', 'good'), h('p.meta', prose(capital(help)))),
  value === '""' ? h('span.meta', 'Not set') : h('code.text', value));

async function logOut() {
  // The token goes even if the node is away, and the reload drops what the pages hold.
  await post('/ui/logout').catch(() => {});
  localStorage.removeItem('token');
  if (ON_PHONE) follow();
  else location.reload();
}

export default function settings(twin) {
  const theme = select([['system', 'Same as the system'], ['light', 'Light'], ['dark', 'Dark']]);
  theme.value = document.documentElement.dataset.theme;
  theme.onchange = () => { localStorage.setItem('theme', theme.value); applyTheme(); };
  const leave = !ON_PHONE ? button('Log out', logOut)
    : button('Unpair', () => ask('Unpair this phone?', h('p', 'To pair it again you need your computer.'), 'Unpair', logOut));
  const browser = section('This browser', h('.card.inline', field('Theme', theme), leave));
  if (!may('admin')) return { lead: `You are logged in as ${state.me.name}.`, view: [meta(rightsOf(state.me)), browser] };
  const others = access(twin);
  const [node, where] = [list('.card', facts), h('p.meta')];
  const file = list('.sections', ({ name, entries }) => h('section', h('h3', `[${name}]`), h('.rows', entries.map(entryRow))));
  return {
    lead: 'How this node is set up, and what each setting does.',
    view: [browser, others.view, section('This node', node, newTwin()), section('Configuration', where, file)],
    async load() {
      const [{ node: info }, { path, toml }] = await Promise.all([get('/swarm'), get('/settings')]);
      node.show([[['Version', info.version], ['Thinks with', info.inference], ['Keys', info.keys], ['Identity', info.did], ['Clock', info.clock]]]);
      fill(where, 'To change these, edit ', h('code', path), ' and restart the node. Command-line options and environment variables are not shown.');
      file.show(sectionsOf(toml));
      this.poll = await others.load();
    },
  };
}
