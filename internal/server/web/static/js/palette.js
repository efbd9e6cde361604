// "Go to": a dialog that finds any view, host or instance.

import { h, memo } from './dom.js';
import { dotted, short } from './format.js';
import { followAll } from './live.js';
import { href } from './location.js';
import { inFolder } from './place.js';
import { exactFirst, hostFields, instanceFields, search } from './search.js';
import { isTenant, redrawNow, store } from './store.js';
import { bind, nameOf } from './widgets.js';

/** @typedef {{name: string, href: string, hint?: string}} Target */

/** Lists the entries of the navigation. @returns {Target[]} */
export const sections = () => [
  { name: 'Fleet', href: '#/' },
  ...(isTenant() ? [] : [{ name: 'Capacity', href: '#/capacity' }]),
  { name: 'Operations', href: '#/operations' },
  { name: 'Plans', href: '#/plans' },
  { name: 'Spec', href: '#/spec' },
  { name: 'History', href: '#/history' },
];

/** Lists the views that show what the fleet has. @returns {Target[]} */
export const lists = () => [
  { name: 'Instances', href: '#/' },
  ...['Hosts', 'Pools', 'Volumes', 'Images', 'Networks', 'Backups', 'Trash', 'Servers']
    .filter((name) => !isTenant() || !['Pools', 'Servers'].includes(name))
    .filter((name) => !inFolder || name !== 'Servers')
    .map((name) => ({ name, href: href(name.toLowerCase()) })),
];

const most = 9;
let open = false;
let text = '';
let selected = 0;

export function openPalette() {
  [open, text, selected] = [true, '', 0];
  followAll();
  redrawNow();
}

/** @param {string} words @param {typeof store.hosts} hosts @param {typeof store.instances} instances */
function findTargets(words, hosts, instances) {
  const views = [...sections(), ...lists().slice(1)];
  /** @template T @param {Map<string, T>} all @param {(row: T) => import('./search.js').Fields} fieldsOf */
  const find = (all, fieldsOf) => exactFirst(search([...all.values()], words, fieldsOf), words, fieldsOf).slice(0, most);
  return [
    ...views.filter(({ name }) => name.toLowerCase().startsWith(words.toLowerCase())),
    ...find(hosts, hostFields).map(({ name, zone }) => ({ name, href: href('host', name), hint: dotted('host', zone) })),
    ...find(instances, instanceFields).map((i) => ({
      name: nameOf(i.address), href: href('instance', short(i.address)),
      hint: dotted(i.name !== short(i.address) && short(i.address), i.host_name, i.addresses?.[0]),
    })),
  ].slice(0, most);
}
const cachedTargets = memo(findTargets);

/** @param {Target} [target] */
function close(target) {
  document.querySelector('dialog')?.close(); // gives the focus back
  open = false;
  redrawNow();
  if (target) location.hash = target.href;
}

export function palette() {
  if (!open) return undefined;
  /** @returns {Target[]} */
  const find = () => cachedTargets(text, store.hosts, store.instances);
  const targets = find();
  const onkeydown = (/** @type {KeyboardEvent} */ event) => {
    if (event.key === 'Enter') followAll().then(() => open && close(find()[selected]));
    else if (event.key === 'ArrowDown') selected = Math.min(selected + 1, targets.length - 1);
    else if (event.key === 'ArrowUp') selected = Math.max(selected - 1, 0);
    else return;
    event.preventDefault();
    redrawNow();
  };
  return h('dialog.palette',
    {
      'aria-label': 'Go to',
      mount: (element) => /** @type {HTMLDialogElement} */ (element).showModal(),
      oncancel: () => close(),
      onclick: (event) => event.target === event.currentTarget && close(),
    },
    h('input', {
      ...bind(text, (value) => ([text, selected] = [value, 0])),
      onkeydown, placeholder: 'Host, instance, address or view', role: 'combobox', 'aria-label': 'Go to',
      'aria-controls': 'targets', 'aria-expanded': 'true',
      'aria-activedescendant': targets[selected] && `target-${selected}`,
    }),
    h('ul', { id: 'targets', role: 'listbox', 'aria-label': 'Matches' }, targets.map((target, n) => h('li',
      { id: `target-${n}`, role: 'option', 'aria-selected': String(n === selected), onclick: () => close(target) },
      target.name, h('small', target.hint)))),
    h('p', targets.length ? 'g then a view’s initial · / search · j k rows · c console' : 'Nothing matches.'));
}
