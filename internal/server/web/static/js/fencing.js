// The stage of a host's fencing with its evidence, and the checks of its fence devices.

import { h } from './dom.js';
import { capitalize, count, dotted } from './format.js';
import { href } from './location.js';
import { ago, notice, plainTable } from './widgets.js';

/** @param {wire.Host} host @param {wire.Fencing} fencing */
export function fencingItem({ name, instances }, { stage, waits }) {
  const guests = count(instances, 'instance');
  const mayRun = instances ? `Its ${guests} may still run.` : 'It’s empty.';
  const [title, meaning] = {
    suspect: ['is suspect', `It doesn’t answer. ${mayRun}`],
    fencing: ['is being fenced', `It isn’t proven off yet. ${mayRun}`],
    fenced: ['is fenced', instances ? `It still has ${guests}, down until evacuated.` : 'No instance is left on it.'],
    returning: ['is returning', 'It takes no instances until it has been checked.'],
  }[stage];
  /** @type {'warn' | 'bad'} */
  const tone = stage === 'returning' || (stage === 'fenced' && !instances) ? 'warn' : 'bad';
  const text = [meaning, waits && ` It waits: ${waits}`];
  return { tone, title: `${name} ${title}`, text, href: href('host', name) };
}

/** @param {wire.Host} host */
export const fenceAdvice = ({ name, fence_devices: devices }) => [
  devices && ['To fence it now: ', h('code', `novaplan fence ${name}`), '. '],
  'If you have made sure that it is off: ', h('code', `novaplan fence ${name} -by-hand`),
];

/** @param {wire.Host} host @param {wire.Fencing} fencing @param {import('./dom.js').Child} advice for a silent host */
export function fencingNotice(host, fencing, advice) {
  const { tone, title, text } = fencingItem(host, fencing);
  const next = fencing.stage === 'fenced' ? [['Once it is repaired: ', h('code', `novaplan unfence ${host.name}`)]] :
    [host.error, fencing.stage !== 'returning' && advice];
  return [
    notice(tone, title, [text, ...next]),
    plainTable(['Stage', 'When', 'Evidence', 'By'],
      fencing.steps.map(({ stage, at, evidence, by }) => [capitalize(stage), ago(at), evidence, by])),
  ];
}

/** @param {wire.FenceDevice[]} devices */
export const deviceTable = (devices) => plainTable(['Fence device', 'Level', 'Check', 'Since'], devices.map((d) => [
  d.name, String(d.level ?? 'last'), h('span', { class: d.problem && 'bad' }, dotted(d.state, d.problem)),
  d.since && ago(d.since),
]));
