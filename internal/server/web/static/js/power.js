// Starting or stopping a guest by an edit: of its files, or of its object if API clients own its stack. A recorded stop
// and the start that ends it are one-off events instead.

import { post } from './api.js';
import { h } from './dom.js';
import { capitalize, command, count } from './format.js';
import { Command } from './request.js';
import { mayChange } from './store.js';
import { whatIf } from './whatif.js';
import { button, focus, nameOf, problemNotice } from './widgets.js';

/** @type {Record<string, string | undefined>} */
const goals = { start: 'running', stop: 'stopped' };

/** Returns the actions that an instance's state allows. @param {wire.Instance} instance */
export function powerActions({ state, wanted, owner, recorded_stop: recorded }) {
  const isDown = ['stopped', 'crashed', 'paused', 'suspended'].includes(state);
  // A guest that is down or out of sight would come back, unless its stop is recorded.
  const mayStop = state === 'running' || (!owner && (wanted !== 'stopped' || !isDown));
  return [...mayStop ? ['stop'] : [], ...isDown || recorded ? ['start'] : []];
}

/**
 * Returns the function that draws the edit of the files which starts or stops a guest.
 * @param {string} action @param {string} address @param {() => void} close
 */
export function editQuestion(action, address, close) {
  const preview = whatIf();
  return () => preview(`${capitalize(action)} ${nameOf(address)}`, { address, state: goals[action] }, close,
    h('p', 'Its files decide its state. In their folder, ',
      h('code', command(action, address)), ' edits and applies them in one step.'));
}

/** Reports whether only an edit of the files starts a guest. @param {string} action @param {wire.Instance} instance */
export const needsEdit = (action, { wanted, recorded_stop: recorded }) =>
  action === 'start' && !recorded && wanted !== 'running';

/**
 * Returns the function that draws the question for guests of API clients. A refusal holds no other guest up, and a repeated
 * press skips those that are done.
 * @param {string} action @param {string[]} addresses @param {(n: number) => string} labelOf @param {() => void} done
 * @param {import('./dom.js').Child} [leave] the button that closes the question
 */
export function powerOfClients(action, addresses, labelOf, done, leave) {
  const [state, sending, left] = [goals[action], new Command(), [...addresses]];
  const send = () => sending.run(async () => {
    /** @type {unknown[]} */
    const refusals = [];
    for (const address of [...left]) {
      await post('instance/power', { address, state })
        .then(() => left.splice(left.indexOf(address), 1), (error) => refusals.push(error));
    }
    if (refusals.length) throw refusals[0];
    done();
  });
  return () => [
    h('p', `API clients own ${left.map((address) => nameOf(address)).join(', ')}. `,
      `The state is ${state} until one of them, or you, changes that.`),
    h('div.decide', problemNotice(sending.problem),
      h('p', action === 'stop' ?
        [h('b.warn', `Interrupts ${count(left.length, 'guest')}. `), 'The power is cut unless a guest shuts down.'] :
        'No guest is interrupted.'),
      h('div.fields', leave, mayChange() && button(labelOf(left.length), send, { class: 'go', disabled: sending.busy }))),
  ];
}

/**
 * Returns the function that draws the question, or nothing if a one-off event does it.
 * @param {string} action @param {wire.Instance} instance @param {() => void} close
 */
export function powerQuestion(action, instance, close) {
  const { address, owner } = instance;
  const label = `${capitalize(action)} ${nameOf(address)}`;
  if (!goals[action]) return undefined;
  if (!owner) return needsEdit(action, instance) ? editQuestion(action, address, close) : undefined;
  const draw = powerOfClients(action, [address], () => label, close, button('Leave it', close));
  return () => h('section.panel', { key: action, 'aria-label': label, tabindex: -1, mount: focus }, draw());
}
