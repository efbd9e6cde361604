// A one-off event goes by the spec in force. Like the commands, the page holds it back if an edit that isn't applied
// yet forbids it: a lock, for example, that was saved together with a change that waits for approval.

import { post } from './api.js';
import { h } from './dom.js';
import { inFolder } from './place.js';
import { Query } from './request.js';
import { redrawNow, store } from './store.js';
import { notice, problemNotice } from './widgets.js';

/**
 * The specs that may come into force next, as a request selects them. A recorded stop overrules them all.
 * @param {wire.Ask} ask
 */
const unappliedSpecs = (ask) => ask.record ? [] : [
  ...store.summary.waiting.map(({ id }) => ({ from: { pending: id } })),
  ...inFolder || store.summary.folder?.good ? [{ folder: true }] : [],
];

/** Returns why a spec doesn't allow an event. @param {object} spec @param {wire.Ask} ask */
async function reasonsOf(spec, ask) {
  /** @type {wire.Plan} */
  const plan = await post('plan', { ...spec, options: { asks: [ask] } });
  const isAbout = (/** @type {{address?: string}} */ { address }) => address === ask.instance;
  if (plan.changes.some(isAbout)) return [];
  return [
    ...plan.errors.filter((error) => isAbout(error) && error.code !== 'no-instance').map(({ summary }) => summary),
    ...plan.unplaced.filter(isAbout).map(({ address, reason }) => `${address}: ${reason.message}`),
  ];
}

export class Objection {
  #overruled = false;
  #ask;
  #query;

  /** @param {wire.Ask} ask is checked again whenever the caller changes it */
  constructor(ask) {
    this.#ask = ask;
    this.#query = new Query(async () =>
      [...new Set((await Promise.all(unappliedSpecs(ask).map((spec) => reasonsOf(spec, ask)))).flat())]);
  }

  get #answer() {
    return this.#query.once(this.#ask, unappliedSpecs(this.#ask), store.summary.folder?.good);
  }

  /** Whether the event may be approved. */
  get isClear() {
    if (this.#overruled || unappliedSpecs(this.#ask).length === 0) return true;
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
