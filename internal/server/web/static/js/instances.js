// The table of instances, for the fleet, a host and a block.

import { h, memo } from './dom.js';
import { dotted, flavorName, groupBy, number, pairs, short, size } from './format.js';
import { followLoad, loadColumns } from './load.js';
import { href } from './location.js';
import { differs, instanceFields } from './search.js';
import { selection } from './selection.js';
import { hostName, mayChange, store } from './store.js';
import { Table } from './table.js';
import { button, guestLink, linkTo, nameOf } from './widgets.js';
import { runningOn } from './work.js';

/** A state is a shape and a word; colour only repeats it. @param {wire.Instance} instance */
export function stateLabel(instance) {
  const operation = runningOn(instance.address);
  const state = operation?.action === 'migrate' ? 'migrating' : instance.state;
  return h('span.state', { 'data-state': operation ? 'busy' : state }, state,
    !operation && differs(instance) && h('em', `, not ${instance.wanted}`));
}

/** @param {wire.Instance} instance */
export const hasConsole = ({ state }) => ['running', 'migrating', 'paused', 'rescued'].includes(state);

/** @param {wire.Instance} instance */
const consoleHref = (instance) =>
  mayChange() && hasConsole(instance) && `${href('instance', short(instance.address))}?console`;

/** @param {wire.Instance} instance */
const noteOf = ({ note, locked, outdated, metadata, recorded_stop: stop }) =>
  dotted(stop?.reason, // A narrow cell would cut it off at the end of the note.
    note?.replace(`: ${JSON.stringify(stop?.reason)}`, ''),
    locked && 'locked', outdated && `outdated ${outdated.join(', ')}`, ...pairs(metadata));

/** @param {wire.Instance} instance */
function hostCell({ address, host }) {
  const to = runningOn(address)?.to;
  return [linkTo(host), host && to && to !== host && ` → ${hostName(to)}`];
}

/** @type {import('./table.js').Layout<wire.Instance>} */
const layout = {
  name: 'instances',
  hint: 'Name, address, host, flavor, label',
  fields: instanceFields,
  columns: [
    { id: 'state', head: 'State', cell: stateLabel, order: (i) => i.state },
    { id: 'host', head: 'Host', cell: hostCell, order: (i) => i.host_name ?? '' },
    { id: 'ip', head: 'IP address', cell: (i) => i.addresses?.join(', '), order: (i) => i.addresses?.[0] ?? '' },
    ...loadColumns,
    {
      id: 'size', head: 'Size', order: (i) => i.memory_mib,
      cell: (i) => dotted(flavorName(i.flavor), `${i.vcpus} vCPU`, size(i.memory_mib)),
    },
    {
      id: 'note', head: 'Notes and labels', order: (i) => noteOf(i) || '\uffff',
      cell: (i) => h('span', { title: noteOf(i) }, noteOf(i)),
    },
    {
      id: 'console', head: h('span.unseen', 'Console'),
      cell: (i) => consoleHref(i) &&
        h('a', { href: consoleHref(i), 'aria-label': `Console of ${nameOf(i.address)}` }, 'Console'),
    },
  ],
};

/** @param {(instance: wire.Instance) => boolean} belongs */
export function instanceTable(belongs = () => true) {
  const chosen = selection(() => table.matches);
  /** @type {Table<wire.Instance>} */
  const table = new Table({ ...layout, columns: [{
    id: 'name', head: 'Instance', lead: chosen.boxOfAll, order: (i) => nameOf(i.address),
    cell: (i) => [chosen.boxOf(i), guestLink(i.address)],
  }, ...layout.columns] });
  const select = memo((/** @type {typeof store.instances} */ instances) => {
    const rows = [...instances.values()].filter(belongs);
    return { rows, states: [...groupBy(rows, (i) => i.state)].sort(([a], [b]) => a.localeCompare(b)) };
  });

  /** A chip writes its word into the search, which is the only filter. @param {string} state @param {number} n */
  function chip(state, n) {
    const words = table.text.split(' ');
    const pressed = words.includes(`state:${state}`);
    const next = [...words.filter((word) => !word.startsWith('state:')), pressed ? '' : `state:${state}`];
    return button([state, ' ', h('b', number(n))], () => table.setText(next.join(' ').trim()),
      { key: state, 'aria-pressed': String(pressed) });
  }

  return {
    rows: () => select(store.instances).rows,
    render() {
      const { rows, states } = select(store.instances);
      if (rows.length) followLoad();
      const chips = h('div.chips', states.map(([s, all]) => chip(s, all.length)));
      return [chosen.question(), table.render(rows, h('h2', 'Instances'), chips, chosen.bar)];
    },
    /** @param {string} key */
    onKey(key) {
      const target = key === 'c' && table.focused && consoleHref(table.focused);
      if (target) location.hash = target;
      else if (key === 'x' && table.focused) chosen.toggle([table.focused]);
      else table.onKey(key);
    },
  };
}
