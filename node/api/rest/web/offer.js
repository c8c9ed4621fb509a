// The offer of a first model: a card for the owner, until it is answered here or in the terminal.
import { get, may, post } from './api.js';
import { button, field, fill, h, meta, problem, say, select, set } from './dom.js';

const OFFER = '/models/offer';
const card = set(h('section.card'), { 'aria-label': 'A model for your twin', hidden: true });
const bar = set(h('progress'), { 'aria-label': 'Download' });
// `shown` is the card's state; in `closed` it stays hidden for good.
let shown, servers, timer;

function draw(what, ...children) {
  if (what === shown) return;
  shown = what;
  const focused = card.contains(document.activeElement);
  fill(card, children);
  card.hidden = what === 'closed';
  if (focused) set(card.hidden ? document.querySelector('h1') : card, { tabindex: -1 }).focus({ preventScroll: true });
}

const closer = () => button('Close', () => draw('closed'));
const answer = async (download, server) => show(await post(OFFER, { download, server }));

function question(offer) {
  const size = `${Math.floor(offer.bytes / 1e6)} MB`;
  const choice = select([['', 'Do not use it'], ...servers.map((one, index) => [index, `${one.model} (${one.program})`])]);
  const without = button('No, thanks', () => answer(false, servers[choice.value]));
  choice.onchange = () => fill(without, choice.value ? 'Use the server alone' : 'No, thanks');
  return [
    h('p', h('strong', 'Get a small model? '), 'With it, your twin understands more of your own words. It runs on this machine.'),
    servers.length > 0 && field('A model server runs on this machine. Give goals to one of its models?', choice),
    h('.actions', button(`Download ${size}`, () => answer(true, servers[choice.value]), '.primary'), without),
    meta(`${offer.model} from ${offer.source}`, offer.licence, h('span', 'Later: ', h('code', `pagi model pull ${offer.model}`))),
  ];
}

function show(offer) {
  const { state, bytes, cause } = offer.download ?? {};
  clearTimeout(timer);
  if (state === 'running') {
    set(bar, { max: offer.bytes, value: bytes });
    draw(state, h('p', `Downloading ${offer.model}. You can go on meanwhile.`), bar);
    // If the node is away, the frame says so, and loads the offer again when it is back.
    timer = setTimeout(() => loadOffer().catch(() => {}), 500);
  } else if (state === 'failed') {
    draw(state, problem({
      title: 'The download failed',
      detail: cause,
      next: `Try again, or run \`pagi model pull ${offer.model}\`; with \`--from DIR\` it needs no network.`,
    }), h('.actions', button('Try again', () => answer(true), '.primary'), closer()));
  } else if (state === 'done' && shown) {
    say('The model is ready');
    draw(state, h('p', 'The model is ready, and is used from the next goal on.'), h('.actions', closer()));
  } else if (offer.open) draw('open', question(offer));
  else draw('closed');
}

/** The card, for the first page. It is hidden unless there is something to say. */
export const offerCard = () => may('admin') && card;

/** Brings the card up to date. */
export async function loadOffer() {
  if (!may('admin') || shown === 'closed' || shown === 'done') return;
  const offer = await get(OFFER);
  if (offer.open) servers ??= await get('/models/servers');
  // An answer that was on its way while the user pressed a button must not bring the question back.
  if (shown === 'closed' || (offer.open && shown)) return;
  show(offer);
}
