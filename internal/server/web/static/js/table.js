// A table that can be searched and sorted. Only the rows in sight are elements, so ten thousand cost what thirty do.

import { h, memo } from './dom.js';
import { count } from './format.js';
import { here, remember } from './location.js';
import { exactFirst, search } from './search.js';
import { redraw, redrawNow } from './store.js';
import { bind, button, hrefOf, searchField } from './widgets.js';

/** @import { Child } from './dom.js' */

/**
 * @template T
 * @typedef {object} Column
 * @property {string} id
 * @property {Child} head
 * @property {() => Child} [lead] stands before the head
 * @property {(row: T) => Child} cell
 * @property {(row: T) => string | number} [order]
 * @property {boolean} [descends] the first click puts the largest first
 * @property {() => unknown} [version] of its figures; the rows are sorted again when it changes
 * @property {string} [class] of its cells; "wide" ones need a wide window, and "roomy" ones more than a phone
 * @property {number} [weight] its share of the width in a table of the class "list"; 3 by default
 */

/**
 * @template T
 * @typedef {object} Layout
 * @property {string} name in the plural and in lower case
 * @property {string} hint for the search field
 * @property {(row: T) => import('./search.js').Fields} fields
 * @property {Column<T>[]} columns
 * @property {(row: T) => string | undefined} [href] where Enter goes; by default to the view of the row's address
 * @property {string} [class] by default the name
 * @property {string} [empty] what stands in place of no rows
 */

/** How many rows are drawn beyond each edge of the window. */
const margin = 10;
const collator = new Intl.Collator('en', { numeric: true });

/** @param {string | number} a @param {string | number} b */
const compare = (a, b) => (typeof a === 'number' && typeof b === 'number' ? a - b : collator.compare(`${a}`, `${b}`));

/** @param {Column<never>} column */
const cellProps = ({ id, class: more = '', weight }) =>
  ({ class: `c-${id} ${more}`.trim(), vars: weight ? { weight } : undefined });

/** @template {{address: string}} T */
export class Table {
  text = here().parameters.q ?? '';
  /** The id of a column, after a minus for descending order. */
  #sort = here().parameters.sort ?? '';
  /** The order as of the last sort, so that rows don't jump when they change. @type {Map<string, number> | null} */
  #ranks = null;
  /** @type {unknown} */
  #rankedVersion;
  /** @type {T[]} */
  #matches = [];
  /** @type {HTMLElement | undefined} */
  #body;
  #layout;
  #select = memo(this.#searchAndSort.bind(this));

  /** @param {Layout<T>} layout */
  constructor(layout) {
    this.#layout = layout;
  }

  /** @param {string} text */
  setText(text) {
    this.text = text;
    remember({ q: text });
  }

  /** The rows that matched the search when the table was last drawn. */
  get matches() {
    return this.#matches;
  }

  /** The row that has the keyboard's focus. @returns {T | undefined} */
  get focused() {
    return this.#matches[this.#focusedIndex()];
  }

  #focusedIndex() {
    return Number(document.activeElement?.closest('[aria-rowindex]')?.ariaRowIndex ?? 1) - 2;
  }

  /** Moves the focus for "j" and "k". @param {string} key */
  onKey(key) {
    if (key !== 'j' && key !== 'k') return;
    const at = this.#focusedIndex();
    const { first, height, top } = this.#measure();
    const to = Math.max(0, Math.min(at < 0 ? first : at + (key === 'j' ? 1 : -1), this.#matches.length - 1));
    if (top + to * height > innerHeight) scrollBy(0, top + to * height - innerHeight / 2);
    redrawNow();
    const link = this.#body?.querySelector(`[aria-rowindex="${to + 2}"] :is(a, button)`);
    if (link instanceof HTMLElement) link.focus({ preventScroll: true });
    link?.scrollIntoView({ block: 'nearest' });
  }

  get #sortedColumn() {
    return this.#layout.columns.find(({ id }) => id === this.#sort.replace('-', ''));
  }

  /** @param {T[]} rows @param {string} text @param {string} sort @param {unknown} version */
  #searchAndSort(rows, text, sort, version) {
    const found = search(rows, text, this.#layout.fields);
    const order = this.#sortedColumn?.order;
    if (!order) return found;
    if (version !== this.#rankedVersion) [this.#ranks, this.#rankedVersion] = [null, version];
    const sign = sort.startsWith('-') ? -1 : 1;
    const ranks = this.#ranks ??= new Map(rows.map((row) => ({ address: row.address, key: order(row) }))
      .sort((a, b) => sign * compare(a.key, b.key)).map(({ address }, n) => [address, n]));
    return found.toSorted((a, b) => (ranks.get(a.address) ?? ranks.size) - (ranks.get(b.address) ?? ranks.size));
  }

  #measure() {
    const height = parseFloat(getComputedStyle(document.documentElement).getPropertyValue('--row'));
    const top = this.#body?.getBoundingClientRect().top ?? 0;
    return { height, top, first: Math.max(0, Math.floor(-top / height)), length: Math.ceil(innerHeight / height) };
  }

  /** @param {HTMLElement} body */
  #mount(body) {
    this.#body = body;
    if (this.text && body.getBoundingClientRect().top > innerHeight * 0.7) body.closest('section')?.scrollIntoView();
    const listeners = new AbortController();
    for (const type of ['scroll', 'resize']) addEventListener(type, redraw, { signal: listeners.signal });
    return () => listeners.abort();
  }

  #openBestMatch() {
    const [row] = exactFirst(this.#matches, this.text, this.#layout.fields);
    const target = this.#layout.href ? this.#layout.href(row) : hrefOf(row.address);
    if (target) location.hash = target;
  }

  #searchField() {
    return searchField(`Search ${this.#layout.name}`, {
      ...bind(this.text, (text) => this.setText(text)),
      placeholder: this.#layout.hint,
      onkeydown: (event) => {
        if (event.key === 'Escape' && this.text) this.setText('');
        else if (event.key === 'Escape') document.querySelector('main')?.focus({ preventScroll: true });
        else if (event.key === 'Enter' && this.#matches[0]) this.#openBestMatch();
        else if (event.key === 'ArrowDown') this.onKey('j');
        else return;
        event.preventDefault();
        redrawNow();
      },
    });
  }

  #head() {
    return h('div.tr.th', { role: 'row', 'aria-rowindex': 1 }, this.#layout.columns.map((column) => {
      const { id, head, order, descends } = column;
      const steps = descends ? [`-${id}`, id] : [id, `-${id}`];
      const sort = () => {
        this.#sort = [...steps, ''][steps.indexOf(this.#sort) + 1];
        this.#ranks = null;
        remember({ sort: this.#sort });
      };
      const sorted = ['ascending', 'descending'][[id, `-${id}`].indexOf(this.#sort)];
      return h('span', { role: 'columnheader', ...cellProps(column), 'aria-sort': sorted },
        column.lead?.(), order ? button(head, sort) : head);
    }));
  }

  /** @param {T[]} rows @param {Child} heading @param {Child} [filters] @param {() => Child} [footer] */
  render(rows, heading, filters, footer) {
    const { name, columns, empty = `No ${name} here.` } = this.#layout;
    const matches = this.#matches = this.#select(rows, this.text, this.#sort, this.#sortedColumn?.version?.());
    const { first, length } = this.#measure();
    const from = Math.max(0, Math.min(first, matches.length - length) - margin);
    const inSight = matches.slice(from, from + length + 2 * margin).map((row, n) =>
      h('div.tr', { key: row.address, role: 'row', 'aria-rowindex': from + n + 2, vars: { index: from + n } },
        columns.map((column) => h('span', { role: 'cell', ...cellProps(column) }, column.cell(row)))));
    return h('section.table', { class: this.#layout.class ?? name },
      h('div.tools', heading, this.#searchField(), filters,
        h('span.found', { role: 'status' }, this.text && count(matches.length, 'match', 'matches'))),
      h('div', { role: 'table', 'aria-label': name, 'aria-rowcount': matches.length + 1 }, this.#head(),
        h('div.tbody', { role: 'rowgroup', vars: { rows: matches.length }, mount: (e) => this.#mount(e) }, inSight)),
      !matches.length && h('p.none', rows.length ? 'Nothing matches. Escape clears the search.' : empty),
      footer?.());
  }
}
