// One instance: its console, its facts, why it is where it is, and its history.

import { post } from './api.js';
import { backupList } from './backups.js';
import { h } from './dom.js';
import { explanation } from './explain.js';
import {
  bytes, command, dotted, fineBytes, flavorName, instanceAddress, number, pairs, position, prefixOf, short, size,
} from './format.js';
import { eventText } from './history.js';
import { hasConsole, stateLabel } from './instances.js';
import { href } from './location.js';
import { oneOffEvents } from './oneoff.js';
import { operationLine } from './operations.js';
import { fewRoutine, get, Query } from './request.js';
import { exactly } from './search.js';
import { isOperator, secondsSince, store } from './store.js';
import { usageGraphs } from './usage.js';
import { ago, answer, gonePage, linkTo, nameOf, notice, plainTable, poolLink } from './widgets.js';
import { recentOperations } from './work.js';

/** @import { Child } from './dom.js' */

/** @param {string} address @param {string} [kind] connects at once; empty for the default kind */
function consoleSlot(address, kind) {
  const mount = (/** @type {HTMLElement} */ element) => {
    const options = { address, kind: kind || undefined, connect: kind !== undefined };
    const panel = import('./console/panel.js').then(
      ({ mountConsole }) => (element.isConnected ? mountConsole(element, options) : undefined),
      () => element.append('The console couldn’t be loaded. Load the page again.'));
    return () => void panel.then((mounted) => mounted?.close());
  };
  return h('div.console-slot', { key: 'console', mount });
}

/** @param {Child} term @param {Child} value @param {Child} [remark] */
const fact = (term, value, remark) => value && h('div', h('dt', term), h('dd', value, h('small', remark)));

/** Links to an object's row in its list. @param {string} list @param {string} [address] */
const rowLink = (list, address) =>
  address && h('a', { href: href(list, '', { q: exactly('address', address) }) }, short(address));

/** @param {wire.InstanceDetail} instance */
const firewall = ({ security_groups: groups = [], security_rules: rules = [], closed, open_nics: open }) =>
  fact('Security groups', groups.map(short).join(', ') || (closed && 'none'),
    closed && [
      rules.length ? rules.map((rule) => h('p', rule)) : 'No rule allows anything.',
      open && h('p.warn', `Not filtered: ${open.join(', ')}`),
    ]);

/** @param {wire.Replica} replica */
const replicaFact = ({ host, host_name: name, at, moving_to: next, full_copy: copy, waits, error, doubt, ...rest }) =>
  fact('Replica', host ? [linkTo(host, name), ' · ', at ? ['data of ', ago(at)] : doubt ? 'in doubt' : 'no copy'] : 'on no host', [
    at && h('p', rest.compared ? ['Compared with the disks ', ago(rest.compared)] : 'Never compared with the disks'),
    doubt && h('p.warn', `It is not used unasked: ${doubt}`),
    rest.compare_error && h('p.warn', `It can't be compared: ${rest.compare_error}`),
    next && h('p', `Moving to ${next}`),
    copy && h('p', dotted('Full copy', copy.step, copy.total > 0 && `${bytes(copy.done)} of ${bytes(copy.total)}`)),
    waits && h('p', `Waits: ${waits}`),
    error && h('p.warn', `The last round failed: ${error}`),
  ]);

/** @param {wire.InstanceDetail} i */
const facts = (i) => h('dl.facts',
  fact('Host', i.host && linkTo(i.host), i.zone),
  i.replica && replicaFact(i.replica),
  i.nics.map(({ network, mac, ip, ipv6 }) => {
    const reported = i.guest_addresses?.filter((a) => a.mac === mac).map((a) => a.ip) ?? [];
    return fact(rowLink('networks', network),
      [...new Set([ip, ipv6, ...reported])].filter(Boolean).join(', ') || 'no address known', mac);
  }),
  fact('Log in', i.state === 'running' && !i.owner && store.summary.mode !== 'sim' &&
    Boolean(i.addresses?.length || i.guest_addresses?.length) &&
    h('code', command('ssh', prefixOf(i.address) ? i.address : i.name))),
  firewall(i),
  fact('Size', dotted(flavorName(i.flavor), `${i.vcpus} vCPU`, size(i.memory_mib))),
  fact('Image', rowLink('images', i.image)),
  fact('Boots from', rowLink('volumes', i.boot_volume)),
  fact('Group', short(i.group)),
  fact('Labels', i.metadata && pairs(i.metadata).map((pair) => h('p', pair))),
  fact('Spec', i.source && h('a', { href: href('spec', '', { address: i.address }) }, position(i.source))),
  fact('Count', i.count !== undefined &&
    [number(i.count), ' · ', h('a', { href: href('block', short(i.block)) }, 'Plan another count')]),
  fact('Created', i.created && ago(i.created)),
  fact('UUID', i.uuid && h('small', i.uuid)));

/** @param {wire.DiskSnapshot} snapshot @param {(address: string) => Child} actions */
const snapshotRow = ({ address, message, at, how, disks = 'root', fewer, used_bytes: used }, actions) => [
  [short(address), message && h('p.soft', message)],
  [ago(at), h('p.meta', how)],
  `${fewer ? 'only ' : ''}${disks.replaceAll(',', ', ')}`,
  used ? fineBytes(used) : h('span', { title: 'unknown' }, '–'),
  actions(address),
];

/** @param {wire.InstanceDetail} instance @param {(address: string) => import('./dom.js').Child} actions */
const storage = ({ disks, snapshots, host_name: host }, actions) => [
  disks.length > 0 && h('section', h('h2', 'Disks'), plainTable(['Disk', 'Size', 'Written', 'Pool'], disks.map((d) => [
    rowLink('volumes', d.volume) ?? d.role, size(d.size_mib),
    d.written_mib === undefined ? '–' : size(d.written_mib),
    h('span', { title: d.path },
      poolLink(dotted(d.pool_name, d.pool, d.shared && 'shared'), d.pool, d.shared ? undefined : host)),
  ]))),
  h('section.snapshots', h('h2', 'Snapshots'), snapshots.length === 0 ? h('p.none', 'It has no snapshot.') :
    plainTable(['Snapshot', 'Taken', 'Disks', 'Uses', 'Actions'],
      snapshots.toSorted((a, b) => Date.parse(b.at) - Date.parse(a.at)).map((s) => snapshotRow(s, actions)))),
];

/** @param {wire.History} history */
const timeline = ({ events }) => (events.length
  ? h('ul.timeline', events.toReversed().map((event) => h('li', { key: event.seq },
    h('p', eventText(event)), h('small', ago(event.at), event.by && ` · ${event.by}`))))
  : h('p.none', 'The events that are kept don’t mention it.'));

/** Shows what is being done to an instance, or else how the last operation ended. @param {string} address */
function activity(address) {
  const own = recentOperations().filter((operation) => operation.instance === address);
  const shown = own.filter((o) =>
    !o.ended || (o === own.at(-1) && o.phase === 'failed' && secondsSince(o.ended) < 3600));
  return shown.length > 0 && h('ul.request.open', { 'aria-label': 'Operations' }, shown.map(operationLine));
}

/** @param {wire.Explanation} explained */
function noteHostNames(explained) {
  if (store.about) store.hostNames = new Map(Object.entries(explained.names));
  return explained;
}

/** @param {string} name @param {Record<string, string>} parameters @returns {import('./app.js').View} */
export function instanceView(name, parameters) {
  const address = instanceAddress(name);
  /** @type {Query<wire.InstanceDetail>} */
  const detail = new Query(() => get('instance', { address }, backups.hints()));
  /** @type {Query<wire.Explanation>} */
  const explained = new Query(() => post('explain', { address, cached: true }).then(noteHostNames));
  /** @type {Query<wire.History>} */
  const history = new Query(() => get('history', { address, limit: 6 }, fewRoutine));
  const events = oneOffEvents(address);
  const backups = backupList(events.restoreButton);
  const graphs = usageGraphs();
  const slot = consoleSlot(address, parameters.console);
  // Once there, the console stays through reboots and migrations, and connects again by itself.
  let showConsole = false;

  const render = () => {
    const instance = store.instances.get(address);
    const named = instance ? [] :
      [...store.instances.values()].filter((other) => [other.name, nameOf(other.address)].includes(name));
    if (named.length === 1) location.replace(href('instance', short(named[0].address), parameters)); // as from an alert
    if (!instance) return gonePage('instance', name);
    const { revision, last_event: lastEvent, keeping } = store.summary;
    showConsole ||= hasConsole(instance);
    detail.follow(instance, lastEvent, backups.hints());
    return [
      h('div.title', h('h1', nameOf(address)), h('span.meta', address),
        h('span.tag', stateLabel(instance)), h('span.push'), instance.host && events.buttons(detail.value)),
      events.question(detail.value),
      instance.locked && notice('', 'Locked', [instance.locked]),
      instance.note && notice('warn', instance.note),
      instance.outdated && notice('', `Outdated ${instance.outdated.join(', ')}`,
        ['The guest keeps what it was built with until a rebuild replaces its root disk.']),
      keeping?.drift.filter((d) => d.address === address).map((d) => notice('warn', 'Not as recorded', [d.message])),
      activity(address),
      h('div.split',
        h('div.sections',
          isOperator() && (showConsole ? slot : h('p.no-console', `It has no console while it is ${instance.state}.`)),
          instance.host && graphs('Usage', address, instance.vcpus, instance.memory_mib),
          detail.value && [storage(detail.value, events.snapshotButtons), backups.draw(detail.value)],
          h('section', h('h2', `Why it is on ${instance.host_name ?? 'no host'}`),
            answer(explained.follow(instance.host, instance.state, revision),
              (value) => explanation(value, instance.host)))),
        h('div.sections', answer(detail, facts),
          h('section', h('h2', 'History'), answer(history.follow(lastEvent), timeline),
            h('p.meta', h('a', { href: href('history', '', { address }) }, 'Its whole history'), ' · ',
              h('a', { href: href('trash', '', { q: exactly('address', address) }) }, 'Its disks in the trash'))))),
    ];
  };
  return { title: nameOf(address), section: 'Fleet', render };
}
