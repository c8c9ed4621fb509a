// The part of the settings where the owner pairs phones and takes access away.
import { get, post, remove, twinName, url } from './api.js';
import { ask, button, details, facts, field, fill, form, h, input, list, meta, prose, row, section, select, set, submit, time } from './dom.js';

export const rightsOf = grant => `May ${grant.rights.join(', ')} · ${grant.twin_id ? twinName(grant.twin_id) : 'Every twin'}`;

const holderRow = (path, verb) => ({ grant, created_at: since }) => row(
  [h('strong', grant.name), meta(rightsOf(grant), time(since))],
  button(verb, () => ask(`${verb} ${grant.name}?`, h('p', 'It loses its access at once.'), verb, () => remove(path + url`/${grant.name}`))));

const codeCard = pairing => h('.card.stack.pairing',
  h('p', 'Scan this with a phone on the same network. It works once, within five minutes.'),
  set(h('img'), { src: `data:image/svg+xml,${encodeURIComponent(pairing.qr_svg)}`, alt: 'QR code of the link below', width: 245, height: 245 }),
  h('p', 'The browser will warn you, because this node made its certificate itself. Go on only if the fingerprint is the same.'),
  facts([['Link', h('code', pairing.url)], ['SHA-256', h('code', pairing.fingerprint)]]));

export default function access(twin) {
  const [name, address] = [input({ required: true, maxlength: 64, value: 'phone' }), input({ placeholder: 'Found by itself' })];
  const rights = select([['approve', 'Answer approvals'], ['approve,read', 'Answer and read'], ['approve,read,ask', 'Answer, read, give goals']]);
  const scope = select([['', 'Every twin'], ...twin ? [[twin, `Only ${twinName(twin)}`]] : []]);
  const phones = list('.rows', holderRow('/phones', 'Remove'), meta('No phone is paired.'));
  const tokens = list('.rows', holderRow('/tokens', 'Revoke'), h('p.meta', prose('`pagi token create NAME` makes one for another person or program.')));
  const code = h('.list');
  let offer;
  async function pair() {
    const grant = { name: name.value.trim(), rights: rights.value.split(','), twin_id: scope.value || undefined };
    fill(code, codeCard(await post('/phones', { grant, address: address.value.trim() || undefined })));
    offer = { name: grant.name, until: Date.now() + 300_000 };
    set(code, { tabindex: -1 }).focus();
  }
  return {
    view: [
      section('Phones', phones, form('.card.stack', pair,
        h('.inline', field('Name of the phone', name), field('It may', rights), field('For', scope), submit('Pair a phone')),
        details(h('span.meta', 'Network'), field('IP address of this machine', address))), code),
      section('Tokens', tokens),
    ],
    /** Resolves to whether a code still waits for its phone. */
    async load() {
      const [{ phones: paired }] = await Promise.all([get('/phones'), get('/tokens').then(tokens.show)]);
      phones.show(paired);
      if (offer?.until < Date.now() || paired.some(one => one.grant.name === offer?.name)) fill(code, offer = null);
      return !!offer;
    },
  };
}
