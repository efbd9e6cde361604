// Selecting rows of instances, to start or stop them. The question loads when it is first needed.

import { h } from './dom.js';
import { number } from './format.js';
import { mayChange, redraw, redrawNow, store } from './store.js';
import { button, nameOf, notice } from './widgets.js';

/** @param {() => wire.Instance[]} shown the rows that match the search; others stay selected */
export function selection(shown) {
  /** @type {Set<string>} */
  const marked = new Set();
  /** @type {(() => import('./dom.js').Child) | undefined} */
  let question;
  const selected = () => [...marked].flatMap((address) => store.instances.get(address) ?? []);

  function describe() {
    const hidden = selected().length - shown().filter(({ address }) => marked.has(address)).length;
    return `${number(selected().length)} selected${hidden > 0 ? `, ${number(hidden)} of them hidden by the search` : ''}`;
  }

  function close() {
    question = undefined;
    redraw();
  }

  function clear() {
    marked.clear();
    close();
  }

  /** Selects the rows, unless all are selected already. @param {wire.Instance[]} rows */
  function toggle(rows) {
    const areMarked = rows.every(({ address }) => marked.has(address));
    for (const { address } of rows) marked[areMarked ? 'delete' : 'add'](address);
    question = undefined;
    redrawNow();
  }

  /** @param {string} action */
  async function ask(action) {
    question = await import('./several.js').then((m) => m.severalQuestion(action, selected(), close, clear),
      () => () => notice('bad', 'This couldn’t be loaded. Load the page again.'));
    redraw();
  }

  /** @param {string} label @param {wire.Instance[]} rows */
  const box = (label, rows) => mayChange() && h('input', {
    type: 'checkbox', 'aria-label': label, onchange: () => toggle(rows),
    checked: rows.length > 0 && rows.every(({ address }) => marked.has(address)),
  });

  return {
    toggle,
    boxOfAll: () => box('Select all that are listed', shown()),
    boxOf: (/** @type {wire.Instance} */ row) => box(`Select ${nameOf(row.address)}`, [row]),
    question: () => question?.(),
    bar: () => mayChange() && !question && selected().length > 0 &&
      h('div.decide.advice', { role: 'group', 'aria-label': 'Selection' },
        h('b', { role: 'status' }, describe()),
        h('div.fields', button('Start', () => ask('start')), button('Stop', () => ask('stop')),
          button('Clear', clear, { class: 'quiet' }))),
  };
}
