// One host: its capacity, its instances, and what another mode would do.

import { attentionLine, hostItem, listedItems, workItem } from './attention.js';
import {
  bar, describeFree, describeRatio, describeUse, disk, hardwareOf, isFailing, isOffForRepair, legend, memory, obstacle,
  toneOf, vcpus,
} from './capacity.js';
import { h } from './dom.js';
import { deviceTable, fenceAdvice, fencingNotice } from './fencing.js';
import { command, dotted, pairs, size } from './format.js';
import { instanceTable } from './instances.js';
import { href } from './location.js';
import { exactly } from './search.js';
import { isTenant, store } from './store.js';
import { usageGraphs } from './usage.js';
import { whatIf } from './whatif.js';
import { gonePage, notice, plainTable, poolLink } from './widgets.js';
import { requestsUnderWay } from './work.js';

const modes = [
  { mode: 'drain', label: 'Plan a drain', outcome: 'is drained' },
  { mode: 'cordon', label: 'Plan a cordon', outcome: 'gets no new guests' },
  { mode: 'active', label: 'Plan its return', outcome: 'is open for new guests again' },
];

/** Names the command that changes a host's mode, if there is one. @param {wire.Host} host @param {string} mode */
function modeAdvice({ name, mode: present }, mode) {
  const words = mode === 'drain' ? [name] : mode === 'active' && present === 'drain' && ['-undo', name];
  return words && h('p', 'In the fleet’s folder, ', h('code', command('drain', ...words)),
    ' makes this edit and applies it in one step.');
}

/** @type {Record<string, string>} */
const rollStages = {
  waiting: 'Its wave hasn’t begun.',
  draining: 'Its running guests are to leave, and it takes no new ones.',
  empty: 'It may be serviced and rebooted now, and takes no guests.',
  back: 'It is serviced and healthy. Guests that were stopped for it are to be started.',
  done: 'It has been serviced.',
};

/** @param {wire.Host} host */
const capacity = (host) => h('section.capacity', { 'aria-label': 'Capacity' },
  [memory, vcpus, ...hardwareOf(host), disk].map((resource) => h('div', h('b', resource.name), bar(host, resource),
    h('span', !obstacle(host) && [h('b', describeFree(host, resource)), ' · '], describeUse(host, resource),
      !obstacle(host) && h('small', describeRatio(host, resource))))),
  h('p.meta', legend()),
  host.pools && plainTable(['Pool', 'Size', 'Promised to guests', 'Written by guests', 'Free'], host.pools.map((pool) => [
    poolLink(dotted(pool.name, pool.path, pool.shared && 'shared'), pool.path, pool.shared ? undefined : host.name),
    ...[pool.size_mib, pool.promised_mib, pool.written_mib, pool.free_mib].map(size),
  ])),
  host.fence_devices && deviceTable(host.fence_devices));

/** The kinds of the server's items for which `warnings` has more to say. */
const noticed = ['host_silent', 'fencing', 'storage_missing'];

/** @param {wire.Host} host */
function warnings(host) {
  const { title, text } = hostItem(host);
  const advice = host.failed_driver ? 'The host is on. novaplan doctor shows how to mend it.' :
    host.spoke ? 'The host shows signs of life. novaplan doctor says more.' : fenceAdvice(host);
  const needsAdvice = host.state === 'unreachable' && (host.failed_driver || host.roll !== 'empty');
  return [
    host.roll && notice('', `In a roll: ${host.roll}`, [rollStages[host.roll]]),
    isOffForRepair(host) && notice('', title, ['It’s drained and empty, so it may be switched off.', host.error]),
    host.fencing ? fencingNotice(host, host.fencing, needsAdvice && advice) :
      isFailing(host) && notice('bad', title, [text, host.error, needsAdvice && advice]),
    ...(host.pool_problems ?? []).map(({ path, problem }) => notice('bad', `Pool ${path} isn’t usable`,
      [problem, 'The host answers. novaplan doctor shows how to mend it.'])),
    host.other_guests &&
      notice('warn', 'Guests that aren’t this fleet’s won’t be moved', [host.other_guests.join(', ')]),
    host.disabled && notice('warn', `Disabled through the API by ${host.disabled.by}`, [host.disabled.reason,
      'It takes no instances until: openstack compute service set --enable']),
  ];
}

/** @param {string} name @param {Record<string, string>} parameters @returns {import('./app.js').View} */
export function hostView(name, parameters) {
  const table = instanceTable((instance) => instance.host_name === name);
  const preview = whatIf();
  const graphs = usageGraphs();
  const whole = (/** @type {wire.Use} */ use) => use.total + (use.reserved ?? 0);
  const render = () => {
    const host = [...store.hosts.values()].find((each) => each.name === name);
    if (!host) return gonePage('host', name);
    const { address } = host;
    const others = modes.filter(({ mode }) => mode !== host.mode && !isTenant() && host.fencing?.stage !== 'fenced');
    const asked = others.find(({ mode }) => mode === parameters.mode);
    const work = requestsUnderWay().filter((r) => r.operations.some((o) => o.from === address || o.to === address));
    const items = listedItems(({ kind, subject }) => subject === address && !noticed.includes(kind))
      .map((item) => ({ ...item, href: undefined }));
    return [
      h('div.title', h('h1', name), h('span.tag', { class: toneOf(host) }, obstacle(host) || 'open for new guests'),
        h('span.push'),
        others.map(({ mode, label }) => h('a.button', { key: mode, href: href('host', name, { mode }) }, label))),
      h('p.meta', dotted(host.zone, host.uri, ...pairs(host.labels)), !isTenant() && [
        ' · ', h('a', { href: href('spec', '', { address }) }, 'its spec'),
        ' · ', h('a', { href: href('history', '', { address }) }, 'its history'),
        ['volumes', 'trash'].map((list) =>
          [' · ', h('a', { href: href(list, '', { q: exactly('host', name) }) }, `its ${list}`)]),
      ]),
      warnings(host),
      h('ul.needs', [...items, ...work.map(workItem)].map(attentionLine)),
      asked && preview(`If ${name} ${asked.outcome}`, { address, mode: asked.mode }, href('host', name),
        modeAdvice(host, asked.mode)),
      !isTenant() && [capacity(host), graphs('Used by its guests', address, whole(host.vcpus), whole(host.memory_mib))],
      table.render(),
    ];
  };
  return { title: name, section: 'Fleet', render, onKey: table.onKey };
}
