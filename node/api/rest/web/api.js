// The node's REST API, the login, and what all pages know.

export const state = { me: { rights: [] }, twins: [], twin: null, approvals: { calls: [], rules: [] } };

/** Whether this login has all these rights. The node enforces them; pages only hide what would fail. */
export const may = (...rights) => state.me.rights.includes('admin') || rights.every(right => state.me.rights.includes(right));
export const readsAll = () => may('read') && !state.me.twin_id;
// The listener for phones is the only one with TLS, and unlike a proxy it has no name.
export const ON_PHONE = /^https:\/\/([\d.]+|\[.*\])(:|$)/.test(location.origin);

const bus = new EventTarget();
export const emit = (name, detail) => bus.dispatchEvent(new CustomEvent(name, { detail }));
export const on = (name, listener) => bus.addEventListener(name, event => listener(event.detail));

export function twinName(id) {
  const twin = state.twins.find(twin => twin.twin_id === id || twin.did === id);
  return String(twin?.state?.name || `Twin ${(twin?.twin_id ?? id).slice(0, 8)}`);
}

/** A template tag for paths: no value can add a segment or a query. */
export const url = (parts, ...values) => String.raw(parts, ...values.map(encodeURIComponent));

export const AWAY = {
  title: 'The node does not answer',
  next: `${ON_PHONE ? 'It must be running, on this network, and still paired with this phone' : 'Start it with `pagi up`'}. This page keeps trying.`,
};

// An approval must show the very number that the tool gets, even one too long for JavaScript.
const parse = text => JSON.parse(text, (_, value, context) =>
  (Number.isInteger(value) && !Number.isSafeInteger(value) && JSON.rawJSON ? JSON.rawJSON(context.source) : value));

/** Fails with a problem document. */
async function request(method, path, body, accept = 'application/json', signal) {
  const token = localStorage.getItem('token');
  const file = body instanceof Blob;
  const headers = { accept };
  if (token) headers.authorization = `Bearer ${token}`;
  if (body) headers['content-type'] = file ? 'application/octet-stream' : 'application/json';
  const response = await fetch(path, { method, headers, signal, cache: 'no-store', body: file ? body : JSON.stringify(body) })
    .catch(() => Promise.reject(AWAY));
  if (response.ok) return response;
  throw { title: response.statusText, ...await response.json().catch(() => ({})), status: response.status };
}

const json = async (...args) => parse(await (await request(...args)).text() || 'null');
export const get = path => json('GET', path);
export const post = (path, body = {}) => json('POST', path, body);
export const remove = path => json('DELETE', path);

/** Server-sent events as [name, data], after a first `open`. EventSource cannot send a token. */
export async function* stream(path, body, signal) {
  const response = await request(body ? 'POST' : 'GET', path, body, 'text/event-stream', signal);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  yield ['open'];
  for (let rest = ''; ;) {
    const { done, value } = await reader.read().catch(() => Promise.reject(AWAY));
    if (done) return;
    const blocks = (rest + value).split('\n\n');
    rest = blocks.pop();
    for (const block of blocks) {
      const field = name => block.split('\n').filter(line => line.startsWith(name))
        .map(line => line.slice(name.length).trim()).join('\n');
      if (field('data:')) yield [field('event:'), parse(field('data:'))];
    }
  }
}

/** Trades the code in the address for a token. A spent code leaves an earlier login as it is. */
export async function logIn() {
  const [, code, page = ''] = location.hash.match(/^#login=(\w+)(?:\/(\w+))?/) ?? [];
  if (!code) return;
  history.replaceState(null, '', `#/${page}`);
  const session = await post('/ui/session', { code }).catch(() => null);
  if (session) localStorage.setItem('token', session.token);
}

let following;

/** Emits each `event` of the node, and `link` with `live`, `away` or `ended`. */
export async function follow() {
  following?.abort();
  // A browser has six connections for all tabs of one address, so hidden tabs give theirs up.
  if (document.hidden) return;
  if (!localStorage.getItem('token')) return emit('link', 'ended');
  const { signal } = following = new AbortController();
  for (let pause = 500; !signal.aborted; pause = Math.min(pause * 2, 5000)) {
    try {
      for await (const [, event] of stream('/events', undefined, signal)) {
        pause = 500;
        if (!event) emit('link', 'live');
        else if (event.event_type) emit('event', event);
        else if (event.status === 401) throw event;
      }
    } catch (problem) {
      if (signal.aborted) return;
      // The node closes its port after the last phone, so it would not say this again.
      if (problem.status === 401 && ON_PHONE) localStorage.removeItem('token');
      if (problem.status === 401) return emit('link', 'ended');
      emit('link', 'away');
    }
    await new Promise(resolve => setTimeout(resolve, pause));
  }
}
