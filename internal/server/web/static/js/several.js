// Starting or stopping several guests. Each goes the way that it would alone: by a one-off event, through its API
// stack, or by an edit of the files. A plan is about one stack.

import { copier } from './advice.js';
import { h } from './dom.js';
import { capitalize, command, count, groupBy, prefixOf } from './format.js';
import { Objection } from './objection.js';
import { stopOptions } from './oneoff.js';
import { needsEdit, powerActions, powerOfClients } from './power.js';
import { Proposal } from './proposal.js';
import { button, focus, nameOf } from './widgets.js';

/** @import { Child } from './dom.js' */

/** @param {wire.Instance[]} guests */
const names = (guests) =>
  guests.slice(0, 12).map(({ address }) => nameOf(address)).join(', ') + (guests.length > 12 ? ', …' : '');

/**
 * The button counts the guests that the plan changes, which a refused one isn't among.
 * @param {wire.Ask} common @param {wire.Instance[]} guests @param {(n: number) => string} labelOf @param {() => void} done
 */
function byEvent(common, guests, labelOf, done) {
  const asks = guests.map(({ address }) => ({ ...common, instance: address }));
  const [proposal, objection] = [new Proposal({ options: { asks } }), new Objection(asks)];
  return () => {
    for (const ask of asks) Object.assign(ask, common, { instance: ask.instance });
    const changed = new Set(proposal.plan?.changes.flatMap(({ action, address }) => (action === 'continue' ? [] : address)));
    const n = guests.filter(({ address }) => changed.has(address)).length;
    return [
      proposal.render(), h('div', n > 0 && objection.render()),
      proposal.decision(n > 0 && objection.isClear && proposal.button(labelOf(n), '', done)),
    ];
  };
}

/** @param {string} action @param {wire.Instance[]} guests */
function byEdit(action, guests) {
  const [text, copyButton] = [command(action, ...guests.map(({ address }) => address)), copier('Copy')];
  return () => [
    h('p', `The files keep ${names(guests)} stopped. In their folder, this edits and applies them:`),
    h('div.fields', h('code', text), copyButton(text)),
  ];
}

/**
 * Returns the function that draws the question. It is about the guests as they are now, and closes when all is decided.
 * @param {string} action @param {wire.Instance[]} guests @param {() => void} close @param {() => void} finish
 */
export function severalQuestion(action, guests, close, finish) {
  const wayOf = (/** @type {wire.Instance} */ guest) => !guest.host || !powerActions(guest).includes(action) ? 'none' :
    guest.owner ? (guest.locked ? 'locked' : 'clients') :
      `${needsEdit(action, guest) ? 'edit' : 'event'} ${prefixOf(guest.address)}`;
  const groups = groupBy(guests, wayOf);
  const [idle, locked] = [groups.get('none'), groups.get('locked')];
  groups.delete('locked');
  /** The options are those of all stacks. @type {wire.Ask} */
  const common = { action, instance: '', ...action === 'stop' && { record: true } };
  /** @type {Map<string, () => Child>} */
  const open = new Map();
  for (const [way, some] of groups) {
    const stack = groups.size > 1 && prefixOf(some[0].address) && way !== 'clients' ?
      ` of ${prefixOf(some[0].address).slice(0, -1)}` : '';
    const labelOf = (/** @type {number} */ n) => `${capitalize(action)} ${count(n, 'guest')}${stack}`;
    const done = () => open.delete(way) && open.size === 0 && finish();
    if (way === 'clients') open.set(way, powerOfClients(action, some.map(({ address }) => address), labelOf, done));
    else if (way.startsWith('edit')) open.set(way, byEdit(action, some));
    else if (way !== 'none') open.set(way, byEvent(common, some, labelOf, done));
  }
  const title = `${capitalize(action)} the selected guests`;
  const onkeydown = (/** @type {KeyboardEvent} */ event) => {
    if (event.key === 'Escape') close();
  };
  return () => h('section.panel', { key: action, 'aria-label': title, tabindex: -1, mount: focus, onkeydown },
    h('header', h('h2', title), button('Leave them', close, { class: 'quiet' })),
    h('div.sections',
      idle && h('p.soft', `There is nothing to ${action} for ${names(idle)}.`),
      locked && h('p.warn', `Locked, and left out: ${names(locked)}.`),
      action === 'stop' && [...open.keys()].some((way) => way.startsWith('event')) && h('div.fields', stopOptions(common)),
      [...open].map(([way, draw]) => h('div', { key: way }, draw()))));
}
