// One-off events. Each has the options of its command, and asks in place with the server's plan or its refusal.

import { obstacle } from './capacity.js';
import { h } from './dom.js';
import { capitalize, command, dotted, prefixOf, short } from './format.js';
import { followAll } from './live.js';
import { Objection } from './objection.js';
import { isEmpty } from './plan.js';
import { editQuestion, powerActions, powerQuestion } from './power.js';
import { Proposal } from './proposal.js';
import { resizeQuestion } from './sizing.js';
import { mayChange, redrawNow, store } from './store.js';
import { bind, button, focus, nameOf } from './widgets.js';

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
  followAll();
  const others = [...store.hosts.values()].filter((host) => host.address !== store.instances.get(ask.instance)?.host);
  return h('label', 'To', h('select', bind(ask.host ?? '', (host) => (ask.host = host)),
    h('option', { value: '' }, 'the scheduler’s choice'),
    others.map((host) => h('option', { key: host.address, value: host.address }, dotted(host.name, obstacle(host))))));
}

/** Names the disks that a snapshot can take, as state.Instance.BackedUpDisks does. @param {wire.Disk[]} disks */
function diskNames(disks) {
  let data = 0;
  return disks.flatMap(({ role, volume }) => {
    if (volume) return volume.slice(prefixOf(volume).length);
    if (role === 'data') return `data${++data}`;
    return ['root', 'ephemeral'].includes(role) ? role : [];
  });
}

/**
 * The last disk can't be unticked, because a request that names none would copy the root disk.
 * @param {wire.Ask} ask @param {wire.Disk[]} disks
 */
function diskChoice(ask, disks) {
  const names = diskNames(disks);
  const chosen = names.filter((name) => ask.disk?.split(',').includes(name) ?? true);
  const toggle = (/** @type {string} */ name) => {
    const next = names.filter((other) => chosen.includes(other) !== (other === name));
    ask.all_disks = next.length === names.length || undefined;
    ask.disk = ask.all_disks ? undefined : next.join(',');
    redrawNow();
  };
  return names.length > 0 && h('div.fields.whole', { role: 'group', 'aria-label': 'Disks' }, 'Disks',
    names.map((name) => h('label', { key: name }, h('input', {
      type: 'checkbox', checked: chosen.includes(name), disabled: chosen.length === 1 && chosen[0] === name,
      onchange: () => toggle(name),
    }), name)));
}

/** @param {wire.Ask} ask */
export const stopOptions = (ask) => [
  h('label', 'Reason', h('input', {
    ...bind(ask.reason ?? '', (reason) => (ask.reason = reason)), maxlength: 200, placeholder: 'shown in every plan',
  })),
  checkbox(ask, 'hard', 'Hard: cut the power at once'),
];

/**
 * The options of each action. The message belongs to the approval, so typing it doesn't plan again.
 * @type {Record<string, (ask: wire.Ask, approval: {message: string}, disks: wire.Disk[]) => import('./dom.js').Child>}
 */
const options = {
  reboot: (ask) => checkbox(ask, 'hard', 'Hard: cut the power at once'),
  stop: stopOptions,
  migrate: (ask) => [destination(ask), checkbox(ask, 'cold', 'Cold: shut it down, and start it there')],
  snapshot: (ask, approval, disks) => [
    h('label', 'Name',
      h('input', { ...bind(ask.name ?? '', (name) => (ask.name = name)), placeholder: 'its own and a number' })),
    h('label.long', 'Message', h('input', {
      ...bind(approval.message, (message) => (approval.message = message)), maxlength: 200, placeholder: 'optional',
    })),
    diskChoice(ask, disks),
  ],
  rebuild: ({ instance }) => h('p',
    'The new root disk and config drive are built from the applied spec. ',
    h('code', command('revert', instance)), ' brings the old one back while it is in the trash.'),
  restore: ({ instance, name, snapshot }) => h('p', `The disks are replaced by those of ${name ?? snapshot}. `,
    h('code', command('revert', instance)), ' brings the present ones back while they are in the trash.'),
};

/** @type {Record<string, Partial<wire.Ask> | undefined>} */
const defaults = { stop: { record: true }, snapshot: { all_disks: true } };

/** @type {Record<string, string | undefined>} */
const labels = { backup: 'Back up', discard: 'Delete', snapshot: 'Take snapshot' };

/** Labels the button of an event, with its object if given. @param {wire.Ask} ask @param {string} [object] */
function labelOf({ action, snapshot }, object) {
  const label = snapshot ? 'Go back' : labels[action] ?? capitalize(action);
  const link = snapshot ? ' to ' : action === 'snapshot' ? ' of ' : ' ';
  return object ? label + link + object : label;
}

/** @param {string} instance its address */
export function oneOffEvents(instance) {
  /**
   * @type {{
   *   id: string, ask: wire.Ask, approval: {message: string}, proposal: Proposal, objection: Objection,
   *   power?: () => import('./dom.js').Child,
   * } | undefined}
   */
  let open;

  function close() {
    document.getElementById(open?.id ?? '')?.focus();
    open = undefined;
    redrawNow();
  }

  /**
   * @param {string} action @param {wire.InstanceDetail} [detail]
   * @param {string} [name] of a backup or snapshot
   * @param {'name' | 'snapshot' | 'instance'} [field] of the request, for the name
   */
  function opener(action, detail, name, field = 'name') {
    const id = `ask-${action}${name ?? ''}`;
    const initial = { action, instance, [field]: name, ...defaults[action] };
    const toggle = () => {
      const ask = { ...initial };
      open = open?.id === id ? undefined : {
        id, ask, approval: { message: '' },
        proposal: new Proposal({ options: { asks: [ask] } }), objection: new Objection([ask]),
        power: detail && (action === 'resize' ? resizeQuestion(detail, close) : powerQuestion(action, detail, close)),
      };
    };
    return mayChange() && button(labelOf(initial), toggle,
      { id, 'aria-expanded': String(open?.id === id), 'aria-label': name && labelOf(initial, name) });
  }

  /** @param {wire.InstanceDetail} [detail] */
  const buttons = (detail) => [
    detail && powerActions(detail).map((action) => opener(action, detail)),
    ['reboot', 'migrate', 'snapshot', 'backup', 'rebuild'].map((action) => opener(action)),
    detail && !detail.owner && opener('resize', detail),
  ];

  const restoreButton = (/** @type {wire.Backup} */ backup) => opener('restore', undefined, backup.id);
  const snapshotButtons = (/** @type {string} */ address) =>
    [opener('restore', undefined, address, 'snapshot'), ' ', opener('discard', undefined, address, 'instance')];

  const onkeydown = (/** @type {KeyboardEvent} */ event) => {
    if (event.key === 'Escape') close();
  };

  function showEdit() {
    if (open) open.power = editQuestion('stop', instance, close);
  }

  /** @param {wire.InstanceDetail} [detail] */
  function question(detail) {
    if (!open) return undefined;
    if (open.power) return h('div', { onkeydown }, open.power());
    const { ask, approval, proposal, objection } = open;
    const isPossible = proposal.plan && !isEmpty(proposal.plan);
    const { waiting, folder, unapplied } = store.summary;
    const snapshot = ask.action === 'discard' ? ask.instance : ask.snapshot;
    const label = labelOf(ask, snapshot ? short(snapshot) : nameOf(instance));
    return h('section.panel', { key: open.id, 'aria-label': label, tabindex: -1, mount: focus, onkeydown },
      h('div.fields', options[ask.action]?.(ask, approval, detail?.disks ?? [])),
      (waiting.length > 0 || unapplied || folder?.problem) &&
        h('p.meta', 'This goes by the applied spec. The files have changes that aren’t applied yet.'),
      proposal.render(),
      h('div', isPossible && objection.render()),
      proposal.decision(button('Leave it', close),
        ask.action === 'stop' && button('Edit its files instead', showEdit),
        isPossible && objection.isClear && proposal.button(label, approval.message.trim(), close)));
  }

  return { buttons, restoreButton, snapshotButtons, question };
}
