// The parts that pages are made of. Data only ever becomes text nodes, never markup.
import { emit } from './api.js';

const present = children => children.flat(Infinity).filter(child => child || child === 0);

export function fill(element, ...children) {
  element.replaceChildren();
  // One by one: a hostile text can have more parts than a call takes arguments.
  for (const child of present(children)) element.append(child);
}

const maker = create => (selector, ...children) => {
  const [tag, ...classes] = selector.split('.');
  const element = create(tag || 'div');
  if (classes.length) element.classList.add(...classes);
  fill(element, children);
  return element;
};

/** `h('p.muted', …children)`. Attributes go by `set`, so that no object from outside is taken for them. */
export const h = maker(tag => document.createElement(tag));
export const svg = maker(tag => document.createElementNS('http://www.w3.org/2000/svg', tag));

export function set(element, attributes) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'function') element[name] = value;
    else if (value === false || value == null) element.removeAttribute(name);
    else element.setAttribute(name, value === true ? '' : value);
  }
  return element;
}

const INVISIBLE = /((?![ \n])[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}\u2800\ufffc])/u;
export const asText = value => (typeof value === 'string' ? value : JSON.stringify(value, null, 2) ?? '');

/** A value in which nothing can hide or change places. */
export const exact = value => h('span.exact', asText(value).split(INVISIBLE).map((part, index) =>
  (index % 2 ? h('mark', `U+${part.codePointAt(0).toString(16).toUpperCase().padStart(4, '0')}`) : part)));

export const prose = text => String(text ?? '').split(/`([^`\n]+)`/).map((part, index) => (index % 2 ? h('code', part) : part));
export const short = id => `…${id.slice(-8)}`;
export const count = (number, noun) => `${number.toLocaleString()} ${noun}${number === 1 ? '' : 's'}`;
export const capital = text => text.charAt(0).toUpperCase() + text.slice(1);

export function time(text) {
  const date = new Date(text);
  const year = date.getFullYear() === new Date().getFullYear() ? undefined : 'numeric';
  return date.toLocaleString([], { year, weekday: 'short', month: 'short', day: 'numeric', hour: 'numeric', minute: '2-digit' });
}

const TONES = {
  good: /^(ok|done|completed|active|running|merged|delivered|allowed|new)$/,
  warn: /^(waiting|unsure|review|pending|queued|held|interrupted|login_required)$/,
  bad: /^(failed|refused|rejected|denied)$/,
};
export const badge = (word, tone = Object.keys(TONES).find(name => TONES[name].test(word)) ?? 'plain') =>
  h(`span.badge.${tone}`, word.replaceAll('_', ' '));
export const meta = (...parts) => h('p.meta', present(parts).map((part, index) => [index > 0 && ' · ', part]));
export const row = (text, ...ends) => h('.row', h('.grow', text), h('.actions', ends));
export const section = (title, ...children) => h('section', h('h2', title), children);
export const empty = (title, hint) => h('.empty', h('strong', title), h('p', prose(hint)));
export const details = (title, ...children) => h('details', h('summary', title), children);
export const facts = pairs => h('dl', pairs.filter(([, value]) => value).map(([name, value]) => [h('dt', name), h('dd', value)]));
export const stat = ([name, value]) => h('.card', meta(name), h('strong', value));
export const field = (label, control, hint) => h('label.field', h('span', label), control, hint && h('small', hint));
export const input = attributes => set(h('input'), { autocomplete: 'off', ...attributes });
export const option = ([value, label]) => set(h('option', label), { value });
export const select = pairs => h('select', pairs.map(option));
export const submit = label => h('button.primary', label);
export const say = text => fill(document.getElementById('spoken'), text);

export const problem = error => set(h('.problem',
  h('strong', capital(error.title || 'Something went wrong')),
  h('p', prose(error.detail ?? error.message)),
  error.violations?.map(({ path, message }) => h('p', `${path} ${message}`)),
  error.next && h('p', h('b', 'Next: '), prose(error.next))), { role: 'alert' });

/** Runs what the user asked for, once at a time, and shows a failure next to the control. */
export async function attempt(control, action) {
  // Not `disabled`, which would throw the keyboard's focus away.
  if (control.ariaDisabled === 'true') return;
  const place = control.closest('form, .list > *, section') ?? control.parentElement;
  place.querySelector(':scope > .problem')?.remove();
  control.ariaDisabled = 'true';
  try {
    await action();
  } catch (error) {
    place.append(problem(error));
  }
  control.ariaDisabled = null;
  emit('changed');
}

export const button = (label, action, look = '') =>
  set(h(`button${look}`, label), { type: 'button', onclick: event => attempt(event.currentTarget, action) });

export const form = (look, action, ...children) => set(h(`form${look}`, children), {
  onsubmit(event) {
    event.preventDefault();
    attempt(event.target.querySelector('button:not([type])'), action);
  },
});

/** Asks before `action`. What is typed in a dialog is out of reach of live updates. */
export function ask(title, body, label, action) {
  const dialog = set(h('dialog'), { 'aria-label': title, onclose: () => dialog.remove() });
  dialog.append(form('.stack', async () => { await action(); dialog.close(); },
    h('h2', title), body, h('.actions', button('Cancel', () => dialog.close()), submit(label))));
  document.body.append(dialog);
  dialog.showModal();
}

// While the pointer rests on a control that it has not pressed yet, lists that could move it wait.
const held = new Map();
let aimed, pressed;
const controlAt = event => event.target.closest?.('main :is(button, summary, a):not(.composer *)');
function aim(control) {
  aimed = control;
  if (control) return;
  for (const draw of held.values()) draw();
  held.clear();
}
addEventListener('pointermove', event => {
  const control = controlAt(event);
  if (control !== pressed) pressed = null;
  aim(event.pointerType === 'touch' || pressed ? null : control);
});
addEventListener('click', event => { pressed = controlAt(event); aim(null); });
addEventListener('keyup', () => aim(null));
document.documentElement.addEventListener('pointerleave', () => aim(null));

/** An element whose `show(items)` leaves unchanged items alone, with their focus and their input. */
export function list(look, render, nothing, afterChange) {
  const element = h(`.list${look}`);
  let drawn = new Map();
  function draw(items) {
    const keyed = items.map(item => [JSON.stringify(item), item]);
    drawn = new Map(keyed.map(([key, item]) => [key, drawn.get(key) ?? render(item)]));
    const [before, after] = [[...element.children], present(items.length ? [...drawn.values()] : [nothing])];
    if (before.length === after.length && before.every((child, index) => child === after[index])) return;
    const focused = before.findIndex(child => child.contains(document.activeElement));
    for (const child of before) if (!after.includes(child)) child.remove();
    after.forEach((child, index) => child === element.children[index] || element.insertBefore(child, element.children[index]));
    if (focused >= 0 && !element.contains(document.activeElement)) {
      set(after[focused] ?? element, { tabindex: -1 }).focus({ preventScroll: true });
    }
    afterChange?.(element);
  }
  element.show = items => {
    held.delete(element);
    if (aimed?.isConnected && element.compareDocumentPosition(aimed) & Node.DOCUMENT_POSITION_FOLLOWING) {
      held.set(element, () => draw(items));
    } else draw(items);
  };
  return element;
}
