// All hosts in one table, with their memory in numbers.

import { bar, disk, excess, free, freeMemory, fullness, memory, obstacle, room, vcpus } from './capacity.js';
import { h, memo } from './dom.js';
import { size } from './format.js';
import { hostFields } from './search.js';
import { isTenant, store } from './store.js';
import { Table } from './table.js';
import { linkTo } from './widgets.js';

/** @typedef {import('./table.js').Column<wire.Host>} Column */

/** @param {import('./capacity.js').Resource} resource @returns {Column} */
const barColumn = (resource) => ({
  id: resource.name.toLowerCase(), head: resource.name,
  cell: (host) => bar(host, resource), order: (host) => Math.round(1000 * fullness(resource.of(host))),
});

/** @param {'total' | 'used' | 'load' | 'reserved'} id @param {string} head @returns {Column} */
const memoryColumn = (id, head) => ({
  id, head,
  cell: ({ memory_mib: use }) => (use[id] ? size(use[id]) : '–'),
  order: (host) => Math.round(host.memory_mib[id] ?? 0),
});

/** @type {Column[]} */
const columns = [
  { id: 'name', head: 'Host', cell: (host) => linkTo(host.address), order: (host) => host.name },
  { id: 'zone', head: 'Zone', cell: (host) => host.zone, order: (host) => host.zone ?? '' },
  barColumn(memory),
  {
    id: 'free', head: 'free', cell: freeMemory,
    order: (host) => (obstacle(host) ? 0 : free(host.memory_mib) - excess(host.memory_mib)),
  },
  memoryColumn('total', 'of'),
  memoryColumn('used', 'promised'),
  memoryColumn('load', 'in use'),
  memoryColumn('reserved', 'reserved'),
  {
    id: 'room', head: 'left with overcommit', order: (host) => (obstacle(host) ? 0 : room(host.memory_mib)),
    cell: (host) => (obstacle(host) ? '–' : size(room(host.memory_mib))),
  },
  barColumn(vcpus),
  barColumn(disk),
  { id: 'count', head: 'Instances', cell: (host) => host.instances, order: (host) => host.instances },
];

/** @returns {import('./app.js').View} */
export function hostsView() {
  const shown = isTenant() ? columns.slice(0, 2) : columns;
  const table = new Table({ name: 'hosts', hint: 'Name, zone, mode, label', fields: hostFields, columns: shown });
  const rows = memo((/** @type {typeof store.hosts} */ hosts) => [...hosts.values()]);
  const render = () => table.render(rows(store.hosts), h('h1', 'Hosts'));
  return { title: 'Hosts', section: 'Fleet', render, onKey: (key) => table.onKey(key) };
}
