// How full hosts are. The API's `used` is what instances were promised; what they really use is `load`.

import { h } from './dom.js';
import { dotted, number, size } from './format.js';
import { isTenant } from './store.js';

/** @typedef {{name: string, of: (host: wire.Host) => wire.Use, format: (n: number) => string}} Resource */

/** @type {Resource} */
export const memory = { name: 'Memory', of: (host) => host.memory_mib, format: size };
/** @type {Resource} */
export const vcpus = { name: 'vCPUs', of: (host) => host.vcpus, format: number };
/** @type {Resource} */
export const disk = { name: 'Disk', of: localDisk, format: size };

/** The use of a host's own pools, or of the shared ones if it has no other. @param {wire.Host} host */
function localDisk({ disk_mib: all, pools = [] }) {
  const own = pools.filter((pool) => !pool.shared);
  if (!own.length || own.length === pools.length) return all;
  /** @param {'promised_mib' | 'other_mib' | 'size_mib' | 'limit_mib'} key */
  const sum = (key) => own.reduce((total, pool) => total + pool[key], 0);
  const foreign = sum('other_mib');
  return { ...all, used: sum('promised_mib'), foreign, total: sum('size_mib'), limit: sum('limit_mib') + foreign };
}

/** The dedicated CPUs and huge pages of a host that offers any. @param {wire.Host} host @returns {Resource[]} */
export const hardwareOf = ({ dedicated_cpus: cpus, huge_pages_mib: pages }) => [
  ...(pages ? [{ name: 'Huge pages', of: () => pages, format: size }] : []),
  ...(cpus ? [{ name: 'Dedicated CPUs', of: () => cpus, format: number }] : []),
];

/** What may still be promised, overcommit included. It can be more than the hardware has. @param {wire.Use} use */
export const room = (use) => Math.max(0, use.limit - use.used - use.foreign);

/** How much more is promised than the hardware has. @param {wire.Use} use */
export const excess = (use) => Math.max(0, use.used + use.foreign - use.total);

/** The part of the hardware that is neither promised nor in use, and may be promised. @param {wire.Use} use */
export const free = (use) => Math.max(0,
  Math.min(room(use), use.total - use.used - use.foreign, use.total + (use.reserved ?? 0) - (use.load ?? 0)));

/** @param {wire.Host} host @param {Resource} resource */
export function describeFree(host, { of, format }) {
  const use = of(host);
  if (excess(use)) return `${format(excess(use))} overcommitted`;
  return free(use) < 1 && room(use) > 0 ? 'Room only by overcommit' : `${format(free(use))} free`;
}

/** Says what the ratio allows, unless that is just the hardware. @param {wire.Host} host @param {Resource} resource */
export function describeRatio(host, { of, format }) {
  const use = of(host);
  return use.ratio !== 1 && `New guests can get ${format(room(use))} more, with ${use.ratio}-fold overcommit.`;
}

/** @param {wire.Use} use */
export const fullness = (use) => (use.used + use.foreign) / Math.max(use.limit, 1);

/** @param {wire.Use} use */
export const isNearlyFull = (use) => fullness(use) > 0.9;

/** Says in a word or two why nothing new goes to a host; empty if it takes instances. @param {wire.Host} host */
export function obstacle({ mode, state, instances, roll, fencing }) {
  if (mode === 'fenced') return 'fenced';
  if (fencing) return fencing.stage;
  if (state !== 'up' && !isTenant()) return state === 'unreachable' ? 'no answer' : state;
  if (roll === 'draining' || roll === 'empty' || roll === 'back') return 'in a roll';
  if (mode === 'drain') return instances || isTenant() ? 'draining' : 'drained';
  return mode === 'cordon' ? 'cordoned' : '';
}

/** Whether a host is silent, as an empty and drained one may be. @param {wire.Host} host */
export const isOffForRepair = ({ mode, state, instances, fencing }) =>
  state === 'unreachable' && mode === 'drain' && !instances && !fencing;

/** @param {wire.Host} host */
export const isFailing = (host) =>
  host.mode !== 'fenced' && !isOffForRepair(host) && (host.state === 'unreachable' || host.state === 'foreign');

/** @param {wire.Host} host */
export const toneOf = (host) => (isFailing(host) ? 'bad' : obstacle(host) && 'warn');

/** Room that can't be used isn't shown as free. @param {wire.Host} host */
export function freeMemory(host) {
  const over = excess(host.memory_mib);
  const title = !obstacle(host) && dotted(describeFree(host, memory), describeRatio(host, memory));
  return h('span.num', { class: toneOf(host), title },
    obstacle(host) || (over ? `${size(over)} over` : size(free(host.memory_mib))));
}

/** @param {wire.Host} host @param {Resource} resource */
export function describeUse(host, { of, format }) {
  const use = of(host);
  return dotted(
    `${format(use.used)} of ${format(use.total)} promised to guests`,
    use.load !== undefined && `${format(use.load)} in use`,
    use.foreign && `${format(use.foreign)} taken by other VMs or files`,
    use.reserved && `${format(use.reserved)} reserved for the host`);
}

/**
 * A bar as long as what may be promised: others' use, then promises, then room. A thin line shows the real load, and
 * a tick where the hardware ends.
 * @param {wire.Host} host @param {Resource} resource
 */
export function bar(host, resource) {
  const use = resource.of(host);
  const segment = (/** @type {string} */ kind, amount = 0) =>
    amount > 0 && h('i', { class: kind, vars: { part: amount / Math.max(use.limit, 1) } });
  return h('span.use',
    {
      role: 'img', title: `${resource.name}: ${describeUse(host, resource)}`,
      class: obstacle(host) ? 'closed' : isNearlyFull(use) && 'full',
    },
    segment('foreign', use.foreign), segment('promised', use.used), segment('load', use.load),
    use.total < use.limit * 0.98 && segment('tick', use.total));
}

export const legend = () => h('span.legend',
  Object.entries({
    promised: 'promised to guests', load: 'really in use', foreign: 'other VMs or files', tick: 'overcommit begins here',
  }).map(([kind, text]) => h('span', h('i', { class: kind }), text)));
