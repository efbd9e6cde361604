// A one-off event goes by the applied spec. Like the commands, the page holds it back if an edit that isn't applied
// yet forbids it: a lock, for example, that was saved together with a change that waits for approval.

import { post } from './api.js';
import { h } from './dom.js';
import { inFolder } from './place.js';
import { Query } from './request.js';
import { redrawNow, store } from './store.js';
import { notice, problemNotice } from './widgets.js';

/**
 * The specs that may be applied next, as a request selects them. A recorded stop overrules them all.
 * @param {wire.Ask[]} asks
 */
const unappliedSpecs = ([ask]) => ask.record ? [] : [
  ...store.summary.waiting.map(({ id }) => ({ from: { pending: id } })),
  ...inFolder || (store.summary.folder?.good && store.summary.unapplied) ? [{ folder: true }] : [],
];

/** Returns why a spec doesn't allow the events. @param {object} spec @param {wire.Ask[]} asks */
async function reasonsOf(spec, asks) {
  /** @type {wire.Plan} */
  const plan = await post('plan', { ...spec, options: { asks } });
  const unplanned = new Set(asks.map(({ instance }) => instance));
  for (const { address } of plan.changes) unplanned.delete(address);
  const isAbout = (/** @type {{address?: string}} */ { address = '' }) => unplanned.has(address);
  return [
    ...plan.errors.filter((error) => isAbout(error) && error.code !== 'no-instance').map(({ summary }) => summary),
    ...plan.unplaced.filter(isAbout).map(({ address, reason }) => `${address}: ${reason.message}`),
  ];
}

export class Objection {
  #overruled = false;
  #asks;
  #query;

  /** @param {wire.Ask[]} asks of one kind; they are checked again whenever the caller changes them */
  constructor(asks) {
    this.#asks = asks;
    this.#query = new Query(async () =>
      [...new Set((await Promise.all(unappliedSpecs(asks).map((spec) => reasonsOf(spec, asks)))).flat())]);
  }

  get #answer() {
    return this.#query.once(this.#asks, unappliedSpecs(this.#asks), store.summary.folder?.good);
  }

  /** Whether the event may be approved. */
  get isClear() {
    if (this.#overruled || unappliedSpecs(this.#asks).length === 0) return true;
    const { value, loading, problem } = this.#answer;
    return !loading && !problem && value?.length === 0;
  }

  render() {
    const { value = [], problem } = this.#answer;
    const onchange = () => {
      this.#overruled = !this.#overruled;
      redrawNow();
    };
    return (problem || value.length > 0) && [
      problemNotice(problem) ?? notice('warn', 'The files forbid it, though they aren’t applied yet.', value),
      h('div.fields', h('label',
        h('input', { type: 'checkbox', checked: this.#overruled, onchange }), 'Go by the spec that was applied last')),
    ];
  }
}
