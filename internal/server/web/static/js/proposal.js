// A plan on its way to approval. What is approved is exactly what was shown: the plan isn't refreshed while it is
// read, and if the server would do something else by now, the new plan is shown and needs its own approval.

import { asProblem, post } from './api.js';
import { h } from './dom.js';
import { consequences, isRefused, planPresenter } from './plan.js';
import { Command, Query } from './request.js';
import { isOperator, mayChange, store } from './store.js';
import { answer, notice, problemNotice } from './widgets.js';

const newRequestId = () =>
  [...crypto.getRandomValues(new Uint8Array(8))].map((byte) => byte.toString(16).padStart(2, '0')).join('');

/**
 * Leaves out the warnings about guests that one-off events don't touch.
 * @param {wire.Plan} plan @param {wire.Ask[]} [asks]
 */
function about(plan, asks) {
  if (!asks) return plan;
  const touched = new Set([...asks.map(({ instance }) => instance), ...plan.changes.map(({ address }) => address)]);
  const warnings = plan.warnings.filter(({ address = '' }) => touched.has(address) || !store.instances.has(address));
  return { ...plan, warnings };
}

export class Proposal {
  command = new Command();
  /** The plan that turned out to be stale. @type {wire.Plan | undefined} */
  #replaced;
  #attempt = 0;
  #present = planPresenter();
  #request;
  #query;

  /** @param {wire.PlanRequest} request is planned again whenever the caller changes it */
  constructor(request) {
    this.#request = request;
    this.#query = new Query(async () => {
      const planned = structuredClone(request);
      const plan = about(await post('plan', { ...planned, text: 'normal' }), planned.options?.asks);
      const destinations = Object.fromEntries(plan.changes.filter((c) => c.to).map((c) => [c.address, c.to]));
      const { base, digest } = plan;
      // With one id for each plan, pressing again after a lost answer does nothing twice.
      return { plan, approval: { ...planned, base, digest, destinations, request: newRequestId() } };
    });
  }

  get plan() {
    return this.#query.once(this.#request, this.#attempt).value?.plan;
  }

  /** Draws the plan. */
  render() {
    return [
      this.#replaced && h('div', { role: 'alert', mount: (element) => element.scrollIntoView({ block: 'center' }) },
        notice('warn', 'The fleet changed meanwhile, and nothing was approved.', ['This is the plan now.'])),
      answer(this.#query.once(this.#request, this.#attempt),
        ({ plan, approval }) => this.#present(plan, this.#replaced, approval.options?.asks?.[0].host)),
    ];
  }

  /** Draws the consequences, and the controls for operators. @param {...import('./dom.js').Child} controls */
  decision(...controls) {
    const { problem } = this.command;
    const obstacle = isOperator() ? 'Changes wait until the servers answer.' : 'Deciding needs the role operator.';
    return h('div.decide', { role: 'group', 'aria-label': 'Decision' },
      problemNotice(problem),
      problem?.code === 'unreachable' && h('p', 'It may have arrived anyway. It is safe to press again.'),
      h('p', { role: 'status' }, this.plan && consequences(this.plan)),
      h('div.fields', mayChange() ? controls : h('p.soft', obstacle)));
  }

  /**
   * Draws the button that approves, unless the plan is refused.
   * @param {string} label @param {string} message for the history @param {(applied: wire.Applied) => void} done
   */
  button(label, message, done) {
    const { value, loading, problem } = this.#query;
    if (!value || problem || isRefused(value.plan)) return undefined;
    const approve = async () => {
      try {
        done(await post('apply', { ...value.approval, message }));
      } catch (error) {
        if (asProblem(error).code !== 'stale') throw error;
        this.#replaced = value.plan;
        this.#attempt++;
      }
    };
    const losesData = value.plan.summary.lost_disks || value.plan.changes.some(({ action }) => action === 'discard');
    return h('button', {
      type: 'button', class: losesData ? 'danger' : 'go', disabled: loading || this.command.busy,
      // The second half of a double click must not approve a plan that has just appeared.
      onclick: (event) => event.detail < 2 && this.command.run(approve),
    }, label);
  }
}
