// Goals, with their steps as they happen.
import { emit, get, may, post, state, stream, twinName, url } from './api.js';
import { approvalList, waitingCalls } from './approvals.js';
import {
  attempt, badge, button, capital, count, details, empty, exact, facts, field, fill, form, h, input, meta, problem, prose, say, set, submit,
} from './dom.js';

const EXAMPLES = ["Check this machine's health and report anything above 80%", 'What time is it in Tokyo?', 'Remind me tomorrow at 9 to call Anna'];
const CUT_OFF = { title: 'The answer broke off', next: 'The goal may have been done. Look under Memory before you give it again.' };

export function newTwin() {
  const name = input({ required: true, maxlength: 64, placeholder: 'Ada' });
  return form('.card.inline', async () => {
    await post('/twins', { initial_state: { status: 'active', name: name.value.trim() } });
    say(`${name.value} was made`);
    name.value = '';
  }, field('Name of the new twin', name), submit('Make twin'));
}

export const welcome = () => ({
  title: 'Welcome to pagi',
  lead: 'A twin is your agent. It takes goals, uses tools, and remembers what you tell it. Make your first one.',
  view: may('admin') ? newTwin() : meta('Only the owner of this node can make one.'),
});

// Odd parts are fenced code.
const answerText = text => text.split(/^```.*\n?/m).map((part, index) => (index % 2 ? h('pre', part) : prose(part)));

function day(text) {
  const date = new Date(text);
  return date.toLocaleDateString([], { day: 'numeric', month: 'long', year: date.getFullYear() === new Date().getFullYear() ? undefined : 'numeric' });
}

const SOURCES = {
  tool: ({ name }) => `from the tool ${name}`,
  note: ({ ts }) => `from your note of ${day(ts)}`,
  model: ({ name }) => `the model's own words (${name}), not checked`,
  twin: () => 'from what the twin knows about itself',
};
const sourceLine = sources => sources?.length > 0 && h('p.meta.sources', [...new Set(sources.map(one => SOURCES[one.type]?.(one) ?? one.type))].join('; '));

function stepRow(step) {
  const tool = step.kind === 'tool';
  const line = [tool ? h('code', step.name) : h('b', capital(step.kind)), ' ', step.status !== 'ok' && [badge(step.status), ' '], step.detail];
  return h('li', tool ? details(line, h('.arguments', facts([['Given', exact(step.input)], ['Result', exact(step.output)]]))) : line);
}

export default function talk(twin) {
  const log = h('.stack');
  const goal = set(h('textarea'), { 'aria-label': 'Goal', placeholder: `Give ${twinName(twin)} a goal…`, rows: 2, required: true });
  const hello = h('.hello', empty('What shall we do?', 'Write a goal in your own words, or start from one of these.'),
    EXAMPLES.map(text => button(text, () => { goal.value = text; goal.focus(); })));
  const files = new Map();
  const chips = h('.actions');
  const picker = input({ type: 'file', multiple: true, hidden: true, onchange() { attach(picker.files); picker.value = ''; } });
  // The goal of somebody who may not approve ends when its stream is closed.
  let reading;
  const stop = set(button('Stop', () => (may('approve') ? post(url`/interact/${twin}/stop`) : reading.abort())), { hidden: true });
  const sender = submit('Send');
  const composer = form('.card', send, chips, goal,
    h('.actions', picker, may('admin') && button('Attach files', () => picker.click(), '.quiet'), h('.actions.end', stop, sender)));
  // A name of its own keeps another tab or a terminal from answering this page's question.
  const conversation = `web/${crypto.getRandomValues(new Uint32Array(2)).join('-')}`;
  // Only the newest question can be answered, so one element moves from turn to turn.
  const choices = set(h('.actions.choices'), { role: 'group', 'aria-label': 'Choices' });
  // For each approval, the list of the goal that asked for it.
  const asked = new Map();
  const lists = new Set();
  let loaded, running, atEnd = true;

  const scroller = set(h('.log', hello, log), { tabindex: 0, role: 'region', 'aria-label': 'Conversation' });
  function toEnd() {
    // A long approval is read from its top, not from its buttons.
    const card = log.lastElementChild?.querySelector('.approval');
    scroller.scrollTop = card ? card.offsetTop - 8 : scroller.scrollHeight;
  }
  // Follow new text, unless the user has scrolled up to read or points at a control.
  let top = 0;
  scroller.onscroll = () => {
    atEnd = scroller.scrollHeight - scroller.scrollTop - scroller.clientHeight < 40 || (atEnd && scroller.scrollTop >= top);
    top = scroller.scrollTop;
  };
  new ResizeObserver(() => atEnd && !log.querySelector('button:hover, summary:hover') && toEnd()).observe(log);

  function attach(chosen) {
    for (const file of chosen) {
      const chip = button(`${file.name} ×`, () => { files.delete(chip); chip.remove(); goal.focus(); });
      files.set(chip, file);
      chips.append(set(chip, { 'aria-label': `Remove ${file.name}` }));
    }
  }

  async function send() {
    const [typed, sending] = [goal.value, [...files]];
    const lines = [typed.trim()];
    if (!lines[0]) return;
    for (const [, file] of sending) {
      const { cid } = await post('/ipfs/files?pin=false', file);
      // A goal counts as the user's word, so a file's name must not read as a sentence.
      lines.push(`Attached file ${file.name.replace(/[^\p{L}\p{N}.-]+/gu, '_').slice(-60)}: ${cid}`);
    }
    await give(lines.join('\n'), lines.join('\n'), () => {
      if (goal.value.startsWith(typed)) goal.value = goal.value.slice(typed.length);
      for (const [chip] of sending) { files.delete(chip); chip.remove(); }
    });
  }

  // A pick counts as a press of Send, so that one goal runs at a time.
  const choice = (label, text) => button(label, () => attempt(sender, () => give(text, label, () => goal.focus())));

  function offer(options, turn) {
    fill(choices, options.map(({ label }, index) => choice(label, String(index + 1))), choice('None of these', 'none'));
    turn.append(choices);
  }

  /** Sends `text` as a goal and shows it as `shown`. The draft and the choices stay until the node has taken it. */
  async function give(text, shown, onTaken) {
    reading = new AbortController();
    const events = stream(url`/interact/${twin}`, { goal: text, attended: true, conversation }, reading.signal);
    stop.hidden = false;
    try {
      await events.next();
      onTaken();
      choices.remove();
      await watch(shown, events);
    } finally {
      if (document.activeElement === stop) goal.focus();
      stop.hidden = true;
      running = null;
    }
  }

  function addApprovals(calls, list) {
    lists.add(list);
    for (const call of calls) asked.set(call.id, list);
  }

  async function watch(text, events) {
    const [status, steps, calls, answer] = [h('span', 'Working…'), h('ol.steps'), approvalList('.stack'), h('.text.answer')];
    const trace = set(details(status, steps), { open: true, class: 'trace' });
    const turn = h('.stack.turn', trace, calls, answer);
    hello.hidden = atEnd = true;
    running = calls;
    log.append(h('.text.mine', text), turn);
    try {
      for await (const [name, data] of events) {
        if (name === 'problem') throw data;
        fill(status, name === 'approval' ? 'Waiting for your word…' : 'Working…');
        if (name === 'step') steps.append(stepRow(data));
        if (name === 'text') answer.append(data.delta);
        if (name === 'approval') { addApprovals([data], calls); emit('changed'); }
        if (name !== 'done') continue;
        addApprovals(data.approvals ?? [], calls);
        // The node drops steps for a slow reader.
        if (steps.children.length !== data.steps.length) fill(steps, data.steps.map(stepRow));
        fill(status, badge(data.status), ` ${count(data.steps.length, 'step')} · ${data.engine} · ${(data.duration_ms / 1000).toFixed(1)} s`);
        fill(answer, answerText(data.output), data.fallback && meta(data.fallback), sourceLine(data.sources));
        if (data.choices?.length) offer(data.choices, turn);
        if (!trace.matches(':hover, :focus-within')) trace.open = false;
        return say(data.output);
      }
      throw CUT_OFF;
    } catch (error) {
      fill(status, badge('interrupted'));
      turn.append(problem(error.status ? error : CUT_OFF));
    }
  }

  goal.onkeydown = event => {
    if (event.key !== 'Enter' || event.shiftKey || event.isComposing) return;
    event.preventDefault();
    composer.requestSubmit();
  };
  const view = h('.talk', scroller, h('.composer', composer));
  view.ondragover = view.ondragleave = view.ondrop = event => {
    if (!may('admin') || !event.dataTransfer.types.includes('Files')) return;
    event.preventDefault();
    view.classList.toggle('dropping', event.type === 'dragover');
    if (event.type === 'drop') attach(event.dataTransfer.files);
  };
  hello.hidden = true;

  return {
    lead: may('admin') ? 'Enter sends. Drop files here to attach them.' : 'Enter sends.',
    view,
    enter: toEnd,
    async load() {
      if (!loaded) {
        const earlier = (may('read') ? await get(url`/memory/${twin}?limit=20`) : []).filter(entry => entry.role !== 'system');
        const calls = approvalList('.stack');
        addApprovals(waitingCalls().filter(call => call.twin_id === twin), calls);
        hello.hidden = earlier.length + log.children.length > 0;
        log.prepend(...earlier.map(({ role, content }) => (role === 'user' ? h('.text.mine', content) : h('.text', answerText(content)))), calls);
        loaded = true;
      }
      // A server's question names no twin, but may be what the goal waits for.
      if (running) addApprovals(waitingCalls().filter(call => call.question), running);
      for (const list of lists) list.show(state.approvals.calls.filter(call => asked.get(call.id) === list).reverse());
    },
  };
}
