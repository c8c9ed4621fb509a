// Tools, and the servers, plugins and folders behind them.
import { get, post, remove, twinName, url } from './api.js';
import { ask, badge, button, exact, facts, h, input, list, meta, prose, row, section, set } from './dom.js';

const lines = items => items?.length > 0 && items.map(item => h('', exact(item)));
const hint = text => h('p.meta', prose(text));
const removal = (name, path) =>
  button('Remove', () => ask(`Remove ${name}?`, h('p', 'Its tools go with it.'), 'Remove', () => remove(path)), '.quiet');

function serverRow(server) {
  const remote = /^https?:/.test(server.command?.[0]);
  return h('.stack',
    row([h('strong', server.name), ' ', badge(server.state), ' ',
      !remote && (server.sandboxed ? badge('sandboxed') : badge('has all your rights', 'warn'))],
    /^https?:\/\//.test(server.login_url) && set(h('a', 'Log in'), { href: server.login_url, target: '_blank', rel: 'noreferrer' }),
    button('Test', () => post(url`/mcp/servers/${server.name}/test`)), removal(server.name, url`/mcp/servers/${server.name}`)),
    facts([[remote ? 'Address' : 'Runs', exact(server.command?.join(' '))], ['Can touch', lines(server.touches)],
      ['Is given', server.env?.join(', ')], ['Tools', server.tools?.join(', ')], ['Not usable', lines(server.refused)]]),
    server.error && h('p.warning', server.error));
}

const pluginRow = plugin => h('.stack',
  row([h('strong', plugin.name), ' ', plugin.version], plugin.installed && removal(plugin.name, url`/plugins/${plugin.name}`)),
  facts([['Powers', lines(plugin.powers) || 'None granted'], ['Asks for', lines(plugin.needs)], ['Tools', plugin.tools?.join(', ')]]),
  plugin.error && h('p.warning', plugin.error));

export default function tools(twin) {
  const toolRow = ({ name, description, source, allowed, unreachable, read_only: reads, plugin_url: place }) => row([
    h('code', exact(name)), ' ', reads ? badge('only reads') : badge('changes things', 'warn'),
    meta(exact(description)), source !== 'native' && meta(source, place), unreachable && h('p.warning', unreachable),
  ], twin && set(button('', () => post(url`/tools/${twin}/allow`, { name, allowed: !allowed }), '.switch'),
    { role: 'switch', 'aria-checked': String(!!allowed), 'aria-label': `Allow ${name}` }));
  const found = list('.rows.switches', toolRow, meta('No tool fits these words.'));
  const servers = list('.rows', serverRow, hint('None yet. `pagi mcp add` brings in the tools of an MCP server.'));
  const plugins = list('.rows', pluginRow, hint('None yet. `pagi plugin install` adds one, with the powers you grant.'));
  const folders = list('.rows', path => row(h('code', exact(path)), button('Close', () => post('/folders', { path, open: false }))),
    hint('No folder is open to twins. See `pagi folder --help`.'));
  let all = [];
  const filter = () => found.show(all.filter(tool => `${tool.name} ${tool.description}`.toLowerCase().includes(query.value.toLowerCase())));
  const query = input({ type: 'search', 'aria-label': 'Find a tool', placeholder: 'Find a tool', oninput: filter });
  return {
    lead: 'What twins can use, and what it can reach.',
    view: [section('Servers', servers), section('Plugins', plugins), section('Folders', folders),
      h('section', row(h('h2', twin ? `What ${twinName(twin)} may call` : 'All tools'), query), found)],
    events: /tool_executed/,
    load: () => Promise.all([
      get('/mcp/servers').then(servers.show), get('/plugins').then(plugins.show), get('/folders').then(folders.show),
      get(twin ? url`/tools/${twin}` : '/tools').then(tools => { all = tools; filter(); }),
    ]),
  };
}
