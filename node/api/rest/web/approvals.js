// Calls that wait for the user's word, questions of servers, and standing rules.
import { may, post, remove, state, twinName, url } from './api.js';
import {
  ask, badge, button, details, empty, exact, facts, field, form, h, input, list, meta, row, say, section, select, set, submit, time,
} from './dom.js';

const ORIGINS = { user: 'A user of this node', peer: 'Another node', mcp: 'An MCP client', visitor: 'A user who may not approve', schedule: 'A schedule' };

/** Oldest first: a new one must not take the place of the one being read. */
export const waitingCalls = () => state.approvals.calls.filter(call => call.state === 'waiting').reverse();

async function answer(call, decision, values) {
  const settled = await post(url`/approvals/${call.id}`, { decision, values });
  say(`${settled.tool}: ${settled.state}`);
}

function argumentsOf({ parameters }) {
  const pairs = parameters && typeof parameters === 'object' ? Object.entries(parameters) : [];
  return h('.arguments', pairs.length
    ? facts(pairs.map(([name, value]) => [exact(name), exact(value === '' ? '""' : value)])) : exact(parameters));
}

const about = call => [
  ...(call.names ?? []).map(({ text }) => h('p.warning', h('b', 'Is this the right key? '), exact(text))),
  call.after_outside_text && h('p.warning', h('b', 'Look closely. '), call.lesson
    ? `A lesson of the swarm (${call.lesson}) chose this tool; the goal does not clearly ask for it.`
    : 'The model asked for this after reading text from outside, which may have talked it into it.'),
  h('', meta('Arguments, in full'), argumentsOf(call)),
  facts([
    ['Can touch', call.touches?.length ? call.touches.map(place => h('', exact(place))) : 'Not stated'],
    ['Server', call.server ? exact(call.server) : 'No MCP server'],
    ['For the goal', call.goal && exact(call.goal)],
    ['Goal given by', call.caller ? exact(call.caller) : ORIGINS[call.origin] ?? call.origin],
  ]),
];

function callCard(call) {
  const twin = twinName(call.twin_id);
  const forGood = (label, decision, effect) => button(`${label}…`, () => ask(`${label} this tool?`,
    [h('code', exact(call.tool)), h('p', effect, ' You can remove the rule under Approvals.')],
    label, () => answer(call, decision)), '.quiet');
  return h('article.card.stack.approval',
    row(h('h2', twin, ' wants to call ', h('code', exact(call.tool))), meta(`Until ${time(call.expires_at)}`)),
    about(call),
    may('approve') && h('fieldset.actions',
      button('Allow once', () => answer(call, 'once'), '.primary'), button('Refuse', () => answer(call, 'no')),
      may('admin') && h('.actions.end',
        forGood('Always allow', 'always', `${twin} will call it without asking, with any arguments${
          call.after_outside_text ? ', even after reading text from outside' : ''}.`),
        forGood('Never allow', 'never', `${twin} will not be able to call it.`))));
}

/** A control for one field of a server's schema, and a function that reads it. */
function controlFor(schema, required) {
  const multiple = schema.type === 'array';
  const source = (multiple ? schema.items : schema) ?? {};
  const choices = schema.type === 'boolean' ? [[true, 'Yes'], [false, 'No']]
    : source.enum?.map((value, index) => [value, source.enumNames?.[index] ?? value])
      ?? (source.oneOf ?? source.anyOf)?.map(one => [one.const, one.title ?? one.const]);
  if (choices) {
    const options = choices.map(([, label], index) => [index, exact(label).textContent]);
    const control = set(select(multiple ? options : [['', 'Choose…'], ...options]), { multiple, required });
    for (const one of control.options) one.selected = [schema.default].flat().includes(choices[one.value]?.[0]);
    const chosen = () => [...control.selectedOptions].map(one => choices[one.value]?.[0]);
    return [control, () => (multiple ? chosen() : chosen()[0])];
  }
  const numeric = ['number', 'integer'].includes(schema.type);
  const control = input({
    type: numeric ? 'number' : ['email', 'date'].find(type => type === schema.format),
    required, value: schema.default, step: schema.type === 'number' && 'any',
    min: schema.minimum, max: schema.maximum, minlength: schema.minLength, maxlength: schema.maxLength,
  });
  return [control, () => (numeric && control.value ? control.valueAsNumber : control.value || undefined)];
}

function fieldsOf(schema) {
  try {
    return Object.entries(schema?.properties ?? {}).map(([name, one]) => {
      const [control, read] = controlFor(one, schema.required?.includes(name));
      return { name, read, view: field(exact(one.title ?? name), control, one.description && exact(one.description)) };
    });
  } catch {
    // One server's broken schema must not hide the other approvals.
    return null;
  }
}

function questionCard(call) {
  const fields = fieldsOf(call.question.schema);
  const send = () => answer(call, 'once', Object.fromEntries(fields.map(({ name, read }) => [name, read()])));
  return form('.card.stack.approval', send,
    h('h2', 'The server ', h('code', exact(call.server ?? call.tool)), ' asks'),
    h('p', exact(call.question.message)),
    fields?.map(one => one.view) ?? h('p.warning', 'Its form cannot be read.'),
    meta('Your answer goes to this server. Do not give it passwords.'),
    may('approve') && h('fieldset.actions', fields && submit('Send answer'), button('Decline', () => answer(call, 'no'))));
}

const settledRow = call => h('.settled', details(
  [h('code', exact(call.tool)), ' ', badge(call.state), ' ', h('span.meta', time(call.asked_at))],
  h('.stack', call.question ? exact(call.question.message) : about(call),
    call.result != null && facts([['Result', exact(call.result)]]))));

export function approvalList(look, nothing) {
  let timer;
  const render = call => (call.state !== 'waiting' ? settledRow : call.question ? questionCard : callCard)(call);
  // A double click or a late tap must not answer a card that has only just come into its place.
  return list(look, render, nothing, element => {
    const lock = disabled => element.querySelectorAll('fieldset').forEach(buttons => set(buttons, { disabled }));
    lock(true);
    clearTimeout(timer);
    timer = setTimeout(lock, 600, false);
  });
}

const ruleRow = rule => row([
  h('code', exact(rule.tool)), ' ', badge(rule.allowed ? 'allowed' : 'denied'),
  meta(rule.twin_id ? twinName(rule.twin_id) : 'Every twin',
    (rule.caller || rule.origin) && `Goals given by: ${rule.caller ?? ORIGINS[rule.origin] ?? rule.origin}`,
    Object.entries(rule.arguments ?? {}).map(pair => exact(pair.join(' = '))),
    rule.allowed && rule.after_outside_text && 'Even after text from outside'),
], may('admin') && button('Remove', () => ask('Remove this rule?', h('code', exact(rule.tool)), 'Remove', () => remove(url`/rules/${rule.id}`))));

export default function approvals() {
  const waiting = approvalList('.stack', empty('Nothing waits for you', 'When a twin needs your word to change something, it asks here.'));
  const rules = list('.rows', ruleRow, meta('No rules. “Always allow” and “Never allow” make them.'));
  const earlier = approvalList('.rows', meta('Nothing was answered yet.'));
  return {
    lead: 'See exactly what would run, then decide.',
    view: [waiting, may('read') && [section('Standing rules', rules), section('Earlier', earlier)]],
    load() {
      waiting.show(waitingCalls());
      rules.show(state.approvals.rules);
      earlier.show(state.approvals.calls.filter(call => call.state !== 'waiting').slice(0, 50));
    },
  };
}
