// Starting or stopping a guest by an edit: of its files, or of its object if API clients own its stack. A recorded stop
// and the start that ends it are one-off events instead.

import { post } from './api.js';
import { h } from './dom.js';
import { capitalize, command } from './format.js';
import { Command } from './request.js';
import { mayChange } from './store.js';
import { whatIf } from './whatif.js';
import { button, focus, nameOf, problemNotice } from './widgets.js';

/** @type {Record<string, string | undefined>} */
const goals = { start: 'running', stop: 'stopped' };

/** Returns the actions that an instance's state allows. @param {wire.InstanceDetail} instance */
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

/**
 * Returns the function that draws the question, or nothing if a one-off event does it.
 * @param {string} action @param {wire.InstanceDetail} instance @param {() => void} close
 */
export function powerQuestion(action, { address, wanted, owner, recorded_stop: recorded }, close) {
  const state = goals[action];
  const label = `${capitalize(action)} ${nameOf(address)}`;
  if (!state) return undefined;
  const needsEdit = action === 'start' && !recorded && state !== wanted;
  if (!owner) return needsEdit ? editQuestion(action, address, close) : undefined;
  const sending = new Command();
  const send = () => sending.run(() => post('instance/power', { address, state }).then(close));
  return () => h('section.panel', { key: action, 'aria-label': label, tabindex: -1, mount: focus },
    h('p', `API clients own its stack. It stays ${state} until one of them, or you, changes that.`),
    h('div.decide', problemNotice(sending.problem),
      h('p', action === 'stop' ? [h('b.warn', 'Interrupts 1 guest. '), 'Its power is cut unless it shuts down.'] :
        'No guest is interrupted.'),
      h('div.fields', button('Leave it', close),
        mayChange() && button(label, send, { class: 'go', disabled: sending.busy }))));
}
