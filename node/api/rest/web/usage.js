// Tokens by day, and their cost at the prices that the user types in.
import { get } from './api.js';
import { count, empty, field, h, input, list, meta, section, set, stat } from './dom.js';

const priceOf = model => localStorage.getItem(`price ${model}`) ?? '';
const sum = (rows, value) => rows.reduce((total, row) => total + value(row), 0);

function cost(rows) {
  const priced = rows.filter(row => priceOf(row.model));
  if (!priced.length) return '–';
  const total = sum(priced, row => row.tokens * priceOf(row.model) / 1e6);
  return (priced.length < rows.length ? '≥ ' : '')
    + total.toLocaleString([], { minimumFractionDigits: 2, maximumFractionDigits: total < 1 ? 4 : 2 });
}

function table(rows) {
  const max = Math.max(1, ...rows.map(row => row.tokens));
  return h('.card', h('table',
    h('thead', h('tr', ['Day', 'Tokens', 'Cost'].map(name => h('th', name)))),
    h('tbody', rows.map(row => h('tr',
      h('td', row.day, meta(row.model, count(row.requests, 'request'))),
      h('td', row.tokens.toLocaleString(), set(h('progress'), { max, value: row.tokens, 'aria-hidden': 'true' })),
      h('td', row.cost))))));
}

export default function usage() {
  let rows = [];
  const totals = list('.stats', stat);
  const days = list('', table, empty('No model was asked yet', 'The built-in planner uses no tokens. See `pagi model --help` to add a model.'));
  const prices = list('.card.inline', model => field(model, input({
    type: 'number', min: 0, step: 'any', value: priceOf(model),
    oninput(event) { localStorage.setItem(`price ${model}`, event.target.value); draw(); },
  })));
  const pricing = set(section('Price per million tokens', prices, meta('In your currency. Kept in this browser only.')), { hidden: true });
  function draw() {
    totals.show([['Requests', sum(rows, row => row.requests).toLocaleString()],
      ['Tokens', sum(rows, row => row.tokens).toLocaleString()], ['Cost', cost(rows)]]);
    days.show(rows.length ? [rows.map(row => ({ ...row, cost: cost([row]) }))] : []);
    prices.show([...new Set(rows.map(row => row.model))].sort());
    pricing.hidden = !rows.length;
  }
  return {
    lead: 'How much models were asked. Tokens are estimates, so your bill may differ.',
    view: [totals, pricing, section('By day', days)],
    events: /inference_completed/,
    async load() {
      rows = (await get('/usage')).sort((a, b) => b.day.localeCompare(a.day));
      draw();
    },
  };
}
