// Small parts that several views share.

import { h } from './dom.js';
import { duration, number, prefixOf, short } from './format.js';
import { href } from './location.js';
import { exactly } from './search.js';
import { hostName, isTenant, knownHostName, redrawNow, secondsSince, store } from './store.js';

/** @import { Child, Props } from './dom.js' */

/** A button that acts and redraws. @param {Child} label @param {() => unknown} act @param {Props} props */
export function button(label, act, props = {}) {
  const onclick = () => {
    act();
    redrawNow();
  };
  return h('button', { type: 'button', onclick, ...props }, label);
}

/** Returns the props that tie an input to a variable. @param {string} value @param {(value: string) => void} set */
export function bind(value, set) {
  const oninput = (/** @type {Event} */ event) => {
    set(/** @type {HTMLInputElement} */ (event.target).value);
    redrawNow();
  };
  return { value, oninput, autocomplete: 'off', spellcheck: 'false' };
}

/** Returns a form's submit handler. @param {() => unknown} act */
export const submit = (act) => (/** @type {Event} */ event) => {
  event.preventDefault();
  act();
  redrawNow();
};

/** @param {HTMLElement} element */
export const focus = (element) => element.focus();

/** The field that the key "/" goes to. @param {string} label @param {Props} props */
export const searchField = (label, props) =>
  h('div.search', h('input', { type: 'search', 'aria-label': label, ...props }), h('kbd', '/'));

/** @param {string} time */
export const ago = (time) =>
  h('time', { datetime: time, title: new Date(time).toString() }, `${duration(secondsSince(time))} ago`);

/** @param {string} time in the future */
export const until = (time) => h('time', { datetime: time, title: new Date(time).toString() },
  secondsSince(time) < 0 ? `in ${duration(-secondsSince(time))}` : 'due now');

/** Returns the address of the view of a host or an instance, if that exists. */
export function hrefOf(address = '') {
  if (knownHostName(address)) return href('host', hostName(address));
  return store.instances.has(address) ? href('instance', short(address)) : undefined;
}

/**
 * Names hosts and instances as people do, and other blocks by their address.
 * @param {string} [address] @param {string} [name] of an instance that may not be in the applied spec
 */
export function nameOf(address = '', name) {
  const guest = store.instances.get(address)?.name ?? (/(^|[./])instance\./.test(address) && name);
  return guest ? prefixOf(address) + guest :
    knownHostName(address) ?? address.replace(/^([\w-]+\/)?instance\./, '$1');
}

/** @param {string} [address] @param {string} [name] as for nameOf */
export const linkTo = (address = '', name) =>
  h(hrefOf(address) ? 'a' : 'span', { href: hrefOf(address), title: address }, nameOf(address, name));

/**
 * Links to a row of the list of pools, which tenants don't have.
 * @param {string} text @param {string} path @param {string} [host] the name of its host, unless it is shared
 */
export const poolLink = (text, path, host = 'shared') => (isTenant() ? text :
  h('a', { href: href('pools', '', { q: `${exactly('path', path)} ${exactly('host', host)}` }) }, text));

/** Cuts a text that is too long at its start, because names and paths differ at their ends. */
export const cutStart = (text = '', title = text) => h('span.cut-start', { title }, h('bdi', { dir: 'ltr' }, text));

/** Is linkTo for a narrow cell. @param {string} address */
export const guestLink = (address) =>
  h(hrefOf(address) ? 'a' : 'span', { href: hrefOf(address) }, cutStart(nameOf(address), address));

/** Shows an address without the words that all have, so that its keys stay in sight. @param {string} address */
export const compactAddress = (address) =>
  cutStart(address.replace(/(^|[./])(?:module|instance|volume)\.(?=[\w-])/g, '$1'), address);

/** Replaces the addresses of hosts in a text of the server by their names. */
export const withHostNames = (text = '') => text.replace(/\bhost\.[\w-]+(\[[^\]]*\])?/g, (address) => nameOf(address));

/** Shows what stands in backticks as code. @param {string} text */
export const withCode = (text) => text.split('`').map((part, i) => (i % 2 ? h('code', part) : part));

/** @param {number} part from 0 to 1 @param {string} label */
export const progressBar = (part, label) => h('span.progress',
  { role: 'progressbar', 'aria-valuenow': Math.round(part * 100), 'aria-label': label, vars: { part } }, h('i'));

/** @param {'' | 'warn' | 'bad'} tone @param {Child} headline @param {Child[]} [lines] */
export const notice = (tone, headline, lines = []) =>
  h('div.notice', { class: tone }, h('b', headline), lines.map((line) => line && h('p', line)));

/** Shows the server's words as they are. @param {import('./api.js').Problem} [problem] */
export const problemNotice = (problem) =>
  problem && h('div', { role: 'alert' }, notice('bad', problem.message, problem.details));

export const skeleton = () => h('div.skeleton', { role: 'img', 'aria-label': 'Loading' }, h('p'), h('p'));

/**
 * Shows the answer of a query, its failure, or grey blocks until either is there.
 * @template T
 * @param {import('./request.js').Query<T>} query @param {(value: T) => Child} show
 */
export function answer({ value, problem }, show) {
  if (!value) return problemNotice(problem) ?? skeleton();
  return [store.connection === 'live' && problemNotice(problem), show(value)];
}

/** @param {string} title @param {...Child} content */
export const emptyPage = (title, ...content) => h('div.empty', { key: 'empty' }, h('h1', title), content);

/** @param {string} kind @param {string} name */
export const gonePage = (kind, name) => emptyPage(`No ${kind} ${name}`,
  h('p', 'It may have been renamed or taken out of the spec.'),
  h('a.button', { href: href('history', '', { q: name }) }, 'Search the history'));

/** A short table. @param {string[]} heads @param {Child[][]} rows */
export const plainTable = (heads, rows) => h('table.plain',
  h('thead', h('tr', heads.map((head) => h('th', { scope: 'col' }, head)))),
  h('tbody', rows.map((row) => h('tr', row.map((cell) => h('td', cell))))));

/** Keeps long lists short until the user asks for more. */
export class Folds {
  /** @type {Map<string, number>} */
  #lengths = new Map();

  /** @param {number} length of a list at first */
  constructor(length) {
    this.length = length;
  }

  /**
   * @template T
   * @param {string} name of the list @param {T[]} items @param {(item: T) => Child} show makes an <li>
   */
  list(name, items, show) {
    const length = this.#lengths.get(name) ?? this.length;
    const rest = items.length - length;
    const step = Math.min(rest, 500);
    const label = `Show ${number(step)} more${rest > step ? ` of ${number(rest)}` : ''}`;
    return [
      items.slice(0, length).map(show),
      rest > 0 && h('li.more', button(label, () => this.#lengths.set(name, length + step), { class: 'quiet' })),
    ];
  }
}
