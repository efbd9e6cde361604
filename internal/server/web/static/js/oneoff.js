// One-off events. Each has the options of its command, and asks in place with the server's plan or its refusal.

import { obstacle } from './capacity.js';
import { h } from './dom.js';
import { capitalize, dotted, short } from './format.js';
import { Objection } from './objection.js';
import { isEmpty } from './plan.js';
import { Proposal } from './proposal.js';
import { mayChange, redrawNow, store } from './store.js';
import { bind, button, focus } from './widgets.js';

/** @param {wire.Ask} ask @param {'hard' | 'cold'} flag @param {string} label */
function checkbox(ask, flag, label) {
  const onchange = () => {
    ask[flag] = !ask[flag];
    redrawNow();
  };
  return h('label', h('input', { type: 'checkbox', checked: Boolean(ask[flag]), onchange }), label);
}

/** @param {wire.Ask} ask */
function destination(ask) {
  const others = [...store.hosts.values()].filter((host) => host.address !== store.instances.get(ask.instance)?.host);
  return h('label', 'To', h('select', bind(ask.host ?? '', (host) => (ask.host = host)),
    h('option', { value: '' }, 'the scheduler’s choice'),
    others.map((host) => h('option', { key: host.address, value: host.address }, dotted(host.name, obstacle(host))))));
}

/** The options of each action. @type {Record<string, (ask: wire.Ask) => import('./dom.js').Child>} */
const options = {
  reboot: (ask) => checkbox(ask, 'hard', 'Hard: cut the power at once'),
  migrate: (ask) => [destination(ask), checkbox(ask, 'cold', 'Cold: shut it down, and start it there')],
  snapshot: (ask) => h('label', 'Name',
    h('input', { ...bind(ask.name ?? '', (name) => (ask.name = name)), placeholder: 'its own and a number' })),
  rebuild: ({ instance }) => h('p',
    'The new root disk and config drive are built from the spec in force. ',
    h('code', `novaplan revert '${instance}'`), ' brings the old one back while it is in the trash.'),
};

/** @param {string} instance its address */
export function oneOffEvents(instance) {
  /** @type {{ask: wire.Ask, proposal: Proposal, objection: Objection} | undefined} */
  let open;

  function close() {
    document.getElementById(`ask-${open?.ask.action}`)?.focus();
    open = undefined;
    redrawNow();
  }

  /** @param {string} action */
  function toggle(action) {
    const ask = { action, instance };
    open = open?.ask.action === action ? undefined :
      { ask, proposal: new Proposal({ options: { asks: [ask] } }), objection: new Objection(ask) };
  }

  const buttons = () => mayChange() && Object.keys(options).map((action) => button(capitalize(action),
    () => toggle(action), { id: `ask-${action}`, 'aria-expanded': String(open?.ask.action === action) }));

  function question() {
    if (!open) return undefined;
    const { ask, proposal, objection } = open;
    const isPossible = proposal.plan && !isEmpty(proposal.plan);
    const { waiting, folder, unapplied } = store.summary;
    const label = `${capitalize(ask.action)} ${short(instance)}`;
    const onkeydown = (/** @type {KeyboardEvent} */ event) => {
      if (event.key === 'Escape') close();
    };
    return h('section.panel', { key: ask.action, 'aria-label': label, tabindex: -1, mount: focus, onkeydown },
      h('div.fields', options[ask.action](ask)),
      (waiting.length > 0 || unapplied || folder?.problem) &&
        h('p.meta', 'This goes by the spec in force. The files have changes that aren’t applied yet.'),
      proposal.render(),
      h('div', isPossible && objection.render()),
      proposal.decision(button('Leave it', close),
        isPossible && objection.isClear && proposal.button(label, '', close)));
  }

  return { buttons, question };
}
