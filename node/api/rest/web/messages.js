// A twin's private messages.
import { get, may, post, readsAll, state, twinName, url } from './api.js';
import { asText, ask, badge, button, empty, exact, field, h, input, list, meta, option, row, say, section, set, short, time } from './dom.js';

export default function messages(twin) {
  const own = state.twins.find(one => one.twin_id === twin).did;
  const writes = may('ask', 'approve');
  let known = [], unread = [];
  // Anybody can choose any name, so others are always shown with a part of their DID.
  const nameOf = did => (!did ? 'Anonymous' : state.twins.some(one => one.did === did) ? twinName(did)
    : `${known.find(one => one.did === did)?.name ?? ''} ${short(did)}`.trim());

  function write(earlier) {
    const to = input({ required: true, list: 'known', value: earlier?.from, placeholder: 'did:key:…' });
    const text = set(h('textarea'), { rows: 5, required: true });
    const others = known.filter(one => one.did !== own).map(one => option([one.did, nameOf(one.did)]));
    ask(earlier ? 'Reply' : 'New message', [
      field('To', to, 'Pick a twin of the swarm, or paste a DID.'), set(h('datalist', others), { id: 'known' }), field('Text', text),
    ], 'Send', async () => {
      const { status } = await post(url`/messages/${twin}`, { to_did: to.value.trim(), body: text.value, thid: earlier?.thid });
      say(`Message ${status}`);
    });
    if (earlier) text.focus();
  }

  const inbox = list('.rows', message => h('.message',
    row([h('strong', exact(message.name)), ' ', !message.read && badge('new'), meta(time(message.received_at))],
      writes && message.from && message.from !== own && button('Reply', () => write(message), '.quiet')),
    h('p.text', asText(message.body?.content ?? message.body)),
    message.attachments?.map(file => meta('Attached', exact(file?.data?.links?.[0] ?? file?.filename ?? file?.id))),
  ), empty('No messages', 'Results of schedules and messages of other twins arrive here.'));
  const sent = list('.rows', message => row([`To ${message.name}`, meta(time(message.sent_at), message.reason)], badge(message.status)),
    meta('Nothing was sent yet.'));
  return {
    lead: `The private mail of ${twinName(twin)}.`,
    view: [
      h('section', row(h('h2', 'Inbox'),
        writes && button('Mark all read', () => unread.length && post(url`/messages/${twin}/read`, { seqs: unread })),
        writes && button('New message', () => write(), '.primary')), inbox),
      section('Sent', sent), h('p.meta', 'Others write to ', h('code', own)),
    ],
    async load() {
      const [got, fresh, gone] = await Promise.all([url`/messages/${twin}?limit=100`,
        url`/messages/${twin}?unread=true&limit=100`, url`/messages/${twin}/sent?limit=20`].map(get));
      known = readsAll() ? await get('/swarm/twins') : [];
      unread = fresh.map(message => message.seq);
      const older = fresh.filter(message => message.seq < got[0]?.seq);
      inbox.show([...older, ...got].reverse().map(message => ({ ...message, name: nameOf(message.from) })));
      sent.show(gone.reverse().map(message => ({ ...message, name: nameOf(message.to) })));
      // No event tells of a delivery.
      this.poll = gone.some(message => ['queued', 'held'].includes(message.status));
    },
  };
}
