// The first view: whether all is well, the hosts by zone, and all instances.

import { attention, isAllWell } from './attention.js';
import {
  bar, describeFree, disk, free, freeMemory, fullness, legend, memory, obstacle, toneOf, vcpus,
} from './capacity.js';
import { h, memo } from './dom.js';
import { count, groupBy, number, size } from './format.js';
import { instanceTable } from './instances.js';
import { href } from './location.js';
import { inFolder } from './place.js';
import { differs } from './search.js';
import { isTenant, store } from './store.js';
import { hclBlock } from './syntax.js';
import { emptyPage, Folds } from './widgets.js';

/** A larger fleet has a tile for each host instead of a line, so that the instances stay in sight. */
const maxHostLines = 36;

/** @param {wire.Host[]} hosts */
const hostLines = (hosts) => [
  h('div.host-line.heads', { 'aria-hidden': 'true' }, h('span', 'Host'), h('span', 'Memory'), h('span.num', 'free'),
    h('span', 'vCPUs'), h('span', 'Disk'), h('span.num', 'VMs')),
  hosts.map((host) => h('a.host-line', { key: host.address, href: href('host', host.name) },
    h('b', { title: host.name }, host.name), bar(host, memory), freeMemory(host), bar(host, vcpus), bar(host, disk),
    h('span.num', host.instances, h('span.unseen', ' instances')))),
];

/** Tiles are for the pointer. Keyboards and screen readers have the zone's table. @param {wire.Host[]} hosts */
const hostTiles = (hosts) => h('div.tiles', { 'aria-hidden': 'true' }, hosts.map((host) => h('a', {
  key: host.address, href: href('host', host.name), tabindex: -1, class: toneOf(host),
  title: `${host.name}: ${obstacle(host) || describeFree(host, memory)}`,
  vars: { part: fullness(host.memory_mib) },
})));

/** @param {typeof store.hosts} all */
function zones(all) {
  const tiled = all.size > maxHostLines;
  const byZone = groupBy(all.values(), (host) => host.zone ?? '');
  const sections = [...byZone].map(([zone, hosts]) => {
    const unpromised = hosts.reduce((sum, host) => sum + (obstacle(host) ? 0 : free(host.memory_mib)), 0);
    const installed = hosts.reduce((sum, host) => sum + host.memory_mib.total, 0);
    const name = zone || (byZone.size > 1 ? 'No zone' : 'Hosts');
    return h('section.zone', { key: zone },
      h('header', h('h2', h('a', { href: href('hosts', '', { q: `zone:"${zone}"` }) }, name)),
        h('span', `${count(hosts.length, 'host')}, ${size(unpromised)} of ${size(installed)} free`)),
      tiled ? hostTiles(hosts) : hostLines(hosts));
  });
  return [
    h('div.zones', { class: tiled && 'tiled' }, sections),
    h('p.meta.caption', tiled ? 'A tile is a host, and is full when it has no memory left for new guests.' : legend(),
      h('a', { href: '#/hosts' }, 'All hosts in numbers')),
  ];
}

/** @param {wire.Instance[]} instances @param {string} allWell the words if none stands out */
function verdict(instances, allWell) {
  const differing = instances.filter(differs).length;
  const outdated = instances.filter((i) => i.outdated).length;
  const unseen = instances.filter((i) => i.state === 'unknown').length;
  return h('p.meta',
    differing > 0 && h('a', { href: '#/?q=is:differing' }, `${number(differing)} not as wanted`),
    differing > 0 && unseen > 0 && ', ',
    unseen > 0 && h('a', { href: '#/?q=state:unknown' }, `${number(unseen)} can’t be seen`),
    !differing && !unseen && allWell,
    outdated > 0 && [(differing > 0 || unseen > 0 || allWell) && ' · ',
      h('a', { href: '#/?q=is:outdated' }, `${number(outdated)} outdated`)]);
}

const firstHost = () => emptyPage('No hosts yet',
  h('p', 'Write the first one into a spec and run ', h('code', 'novaplan apply'), '. It appears here at once.'),
  hclBlock('host "kvm1" {\n  uri = "qemu+ssh://root@kvm1.example.org/system"\n}'));

export const firstSteps = () => (isTenant() || (inFolder && !store.summary.revision)
  ? emptyPage('Nothing applied yet',
    h('p', 'Run ', h('code', 'novaplan apply'), ` in the folder${isTenant() ? ' of this stack' : ''}.`))
  : firstHost());

/** @returns {import('./app.js').View} */
export function fleetView() {
  const table = instanceTable();
  const folds = new Folds(4);
  const [cachedZones, cachedVerdict] = [memo(zones), memo(verdict)];
  const render = () => {
    const { hosts, instances } = store;
    if (!hosts.size && !instances.size) return [attention(folds), firstSteps()];
    const allWell = inFolder ? 'Everything matches the last apply' : 'All as wanted';
    return [
      h('div.title', h('h1', count(instances.size, 'instance'),
        isTenant() ? ` in ${store.session?.stack}` : ` on ${count(hosts.size, 'host')}`),
        cachedVerdict(table.rows(), isAllWell() ? allWell : ''),
        h('span.push'), h('a.button', { href: '#/new' }, 'New VM')),
      attention(folds),
      !isTenant() && cachedZones(hosts),
      table.render(),
    ];
  };
  return { title: 'Fleet', section: 'Fleet', render, onKey: table.onKey };
}
