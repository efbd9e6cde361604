// The lists of pools, volumes and images.

import { h, memo } from './dom.js';
import { dotted, prefixOf, short, size } from './format.js';
import { countBy, fetchedList, instancesLink, listTable } from './list.js';
import { href } from './location.js';
import { exactly } from './search.js';
import { isTenant, store } from './store.js';
import { compactAddress, cutStart, guestLink, hrefOf, linkTo, nameOf, poolLink, progressBar } from './widgets.js';

/** @import { View } from './app.js' */
/** @typedef {wire.Pool & {address: string, host: wire.Host, problem?: string, instances: number}} PoolRow */

/** @param {wire.Host} host @param {wire.Pool} pool */
const problemOf = (host, pool) => (host.state === 'unreachable' ? `As last seen: ${host.name} doesn’t answer` :
  host.pool_problems?.find(({ path }) => path === pool.path)?.problem);

/**
 * Lists each host's own pools, and before them each shared pool once, if possible as a host that can use it sees it.
 * @param {typeof store.hosts} hosts @param {typeof store.instances} instances
 */
function poolRows(hosts, instances) {
  const counts = countBy(instances, (i) => i.pools?.flatMap((path) => [path, `${i.host} ${path}`]));
  /** @type {Map<string, PoolRow>} */
  const rows = new Map();
  for (const host of hosts.values()) {
    for (const pool of host.pools ?? []) {
      const address = pool.shared ? pool.path : `${host.address} ${pool.path}`;
      if (rows.has(address) && !rows.get(address)?.problem) continue;
      const problem = problemOf(host, pool);
      rows.set(address, { ...pool, address, host, problem, instances: counts.get(address) ?? 0 });
    }
  }
  return [...rows.values()].sort((a, b) => Number(b.shared ?? 0) - Number(a.shared ?? 0));
}

/** @param {PoolRow} pool */
const poolSearch = ({ path, shared, host }) =>
  `${exactly('pool', path)}${shared ? '' : ` ${exactly('host', host.name)}`}`;

/** @param {PoolRow} pool */
const partUsed = (pool) => Math.max(0, 1 - pool.free_mib / Math.max(pool.size_mib, 1));

/**
 * @param {'size_mib' | 'free_mib' | 'promised_mib' | 'limit_mib'} key
 * @param {string} head @param {string} [more] classes
 * @returns {import('./table.js').Column<PoolRow>}
 */
const sizeColumn = (key, head, more = '') => ({
  id: key.replace('_mib', ''), head, weight: 2, class: `num ${more}`, descends: true,
  cell: (pool) => size(pool[key]), order: (pool) => pool[key],
});

/** @type {import('./table.js').Layout<PoolRow>} */
const pools = {
  name: 'pools', hint: 'Name, path, host',
  fields: (p) => ({ name: p.name, path: p.path, host: p.shared ? 'shared' : p.host.name }),
  href: (pool) => href('', '', { q: poolSearch(pool) }),
  columns: [
    { id: 'name', head: 'Pool', cell: (p) => p.name ?? p.path, order: (p) => p.name ?? p.path },
    { id: 'path', head: 'Path', weight: 4, class: 'soft wide', cell: (p) => cutStart(p.path), order: (p) => p.path },
    {
      id: 'host', head: 'Host', order: (p) => (p.shared ? '' : p.host.name),
      cell: (p) => (p.shared ? h('span.soft', 'shared') : linkTo(p.host.address)),
    },
    {
      id: 'full', head: 'In use', weight: 4, descends: true, order: partUsed,
      cell: (p) => (p.problem ? h('span.bad', { title: p.problem }, p.problem) :
        h('span.gauge', { class: partUsed(p) > 0.9 && 'warn' }, progressBar(partUsed(p), 'In use'),
          h('span.num', `${Math.round(100 * partUsed(p))}%`))),
    },
    sizeColumn('free_mib', 'Free'), sizeColumn('size_mib', 'Size', 'soft roomy'),
    sizeColumn('promised_mib', 'Promised', 'soft roomy'), sizeColumn('limit_mib', 'Limit', 'soft wide'),
    {
      id: 'instances', head: 'Disks of', class: 'num roomy', descends: true, order: (p) => p.instances,
      cell: (p) => instancesLink(p.instances, poolSearch(p)),
    },
  ],
};

/** @returns {View} */
export function poolsView() {
  const { draw, view } = listTable({ title: 'Pools', layout: pools, empty: 'Pools appear once a host has been read.' });
  const rows = memo(poolRows);
  return { ...view, render: () => draw(rows(store.hosts, store.instances)) };
}

/** @param {wire.Volume} volume */
const poolOf = ({ host, path }) => store.hosts.get(host)?.pools?.filter((pool) => path.startsWith(`${pool.path}/`))
  .toSorted((a, b) => b.path.length - a.path.length)[0];

/** @param {wire.Volume} volume */
function poolCell(volume) {
  const pool = poolOf(volume);
  return pool ? poolLink(pool.name ?? pool.path, pool.path, pool.shared ? undefined : volume.host_name) :
    cutStart(volume.path.replace(/\/[^/]*$/, ''));
}

/** @type {import('./table.js').Layout<wire.Volume>} */
const volumes = {
  name: 'volumes', hint: 'Name, instance, host, pool, state',
  fields: (v) => ({
    name: v.name, address: v.address, instance: v.instance && nameOf(v.instance), state: v.state, serial: v.serial,
    host: v.shared ? 'shared' : v.host_name, pool: poolOf(v)?.name, path: [v.path],
  }),
  href: (v) => hrefOf(v.instance),
  columns: [
    { id: 'name', head: 'Volume', weight: 5, cell: (v) => cutStart(v.name), order: (v) => v.name },
    {
      id: 'address', head: 'Address', weight: 5, class: 'soft wide', cell: (v) => compactAddress(v.address),
      order: (v) => v.address,
    },
    {
      id: 'size', head: 'Size', weight: 2, class: 'num', descends: true, cell: (v) => size(v.size_mib),
      order: (v) => v.size_mib,
    },
    {
      id: 'instance', head: 'Attached to', weight: 5, order: (v) => (v.instance ? nameOf(v.instance) : ''),
      cell: (v) => (v.instance ? guestLink(v.instance) :
        h('span.soft', v.state === 'absent' ? 'not made yet' : v.state)),
    },
    {
      id: 'host', head: 'Host', order: (v) => (v.shared ? '' : v.host_name),
      cell: (v) => (v.shared ? h('span.soft', 'shared') : linkTo(v.host)),
    },
    { id: 'pool', head: 'Pool', class: 'roomy', cell: poolCell, order: (v) => poolOf(v)?.name ?? v.path },
    { id: 'serial', head: 'Serial', weight: 4, class: 'soft wide', cell: (v) => v.serial, order: (v) => v.serial },
  ],
};

export const volumesView = () => fetchedList(
  { title: 'Volumes', path: 'volumes', layout: volumes, empty: 'No volumes. A volume block in the spec makes one.' },
  (/** @type {{volumes: wire.Volume[]}} */ found) => found.volumes);

/** @typedef {wire.Image & {instances: number}} ImageRow */

/**
 * Adds the images that guests were built from and that the list lacks, such as those that another stack shares.
 * @param {{images: wire.Image[]}} found @param {typeof store.instances} instances @returns {ImageRow[]}
 */
function imageRows({ images }, instances) {
  const counts = countBy(instances, ({ image }) => (image ? [image] : []));
  const listed = new Set(images.map(({ address }) => address));
  const others = [...counts.keys()].filter((address) => !listed.has(address))
    .map((address) => ({ address, name: short(address) }));
  return [...images, ...others].map((image) => ({ ...image, instances: counts.get(image.address) ?? 0 }));
}

/** Says why an image that guests were built from has no source here. @param {string} address */
function describeUnlisted(address) {
  if (/(^|[./])snapshot\./.test(address)) return 'A snapshot';
  return isTenant() && !prefixOf(address) ? 'Shared by the fleet' : 'No longer in the spec';
}

/** @param {ImageRow} image */
const imageSearch = (image) => exactly('image', short(image.address));

/** @param {ImageRow} image */
const needs = ({ min_disk_mib: disk, min_memory_mib: memory }) =>
  dotted(disk && `${size(disk)} disk`, memory && `${size(memory)} memory`);

/** @type {import('./table.js').Layout<ImageRow>} */
const images = {
  name: 'images', hint: 'Name, source, format',
  fields: ({ name, address, source, format }) => ({ name, address, source, format }),
  href: (image) => href('', '', { q: imageSearch(image) }),
  columns: [
    {
      id: 'name', head: 'Image', order: (i) => i.name,
      cell: ({ name, address, format }) =>
        h(format ? 'a' : 'span', { href: format && href('spec', '', { address }), title: address }, name),
    },
    {
      id: 'instances', head: 'Root disk of', weight: 2, descends: true, order: (i) => i.instances,
      cell: (i) => instancesLink(i.instances, imageSearch(i)),
    },
    {
      id: 'source', head: 'Source', weight: 8, class: 'soft', order: (i) => i.source ?? '',
      cell: (i) => (i.source ? cutStart(i.source) : describeUnlisted(i.address)),
    },
    { id: 'format', head: 'Format', weight: 1, class: 'soft', cell: (i) => i.format, order: (i) => i.format ?? '' },
    { id: 'needs', head: 'Needs at least', class: 'soft wide', cell: needs, order: (i) => i.min_disk_mib ?? 0 },
  ],
};

export const imagesView = () => fetchedList(
  { title: 'Images', path: 'images', layout: images, empty: 'No images. An image block in the spec names one.' },
  imageRows);
