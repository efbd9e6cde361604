// What the page knows of the fleet. live.js fills it and views read it. Lists are replaced, never changed in place, so
// that `memo` sees when they differ.

import { blockOf, groupBy, short } from './format.js';

const empty = () => ({
  session: /** @type {wire.Session | undefined} */ (undefined),
  connection: /** @type {'connecting' | 'live' | 'stale' | 'lost'} */ ('connecting'),
  /** The server's own words for a connection that isn't live, if it answers at all. */
  complaint: '',
  /** When the data was last known to be current, by the browser's clock. */
  currentAt: Date.now(),
  /** How many milliseconds the server's clock is ahead of the browser's. */
  skew: 0,
  loaded: false,
  /** The word for the only guest that is followed, with its host. It is empty once the whole fleet is. */
  about: '',
  /** The names of hosts that answers about that guest have told. */
  hostNames: /** @type {Map<string, string>} */ (new Map()),
  /** Counts the times that all was read again, as after a restart or a restore. */
  generation: 0,
  /** @type {wire.Summary} */
  summary: { fleet: '', mode: '', revision: 0, last_event: 0, drifts: 0, waiting: [], work: [] },
  hosts: /** @type {Map<string, wire.Host>} */ (new Map()),
  instances: /** @type {Map<string, wire.Instance>} */ (new Map()),
  /** The latest report of each running operation, by its id. */
  progress: /** @type {Map<string, wire.Progress>} */ (new Map()),
});

export const store = empty();

/** Forgets the session and all that was read with it. */
export const clearStore = () => Object.assign(store, empty(), { generation: store.generation + 1 });

/** @param {wire.Overview} overview @param {string} [about] what it was asked about */
export function applyOverview({ full, now, summary, hosts, instances, removed = [] }, about = '') {
  store.hosts = merge(full ? new Map() : store.hosts, hosts, removed);
  store.instances = merge(full ? new Map() : store.instances, instances, removed);
  store.summary = summary;
  store.skew = Date.parse(now) - Date.now();
  if (full && !(about && store.loaded)) store.generation++; // An overview of one guest is always full.
  store.loaded = true;
  store.about = about;
  if (!about) store.hostNames.clear();
}

/**
 * @template {{address: string}} T
 * @param {Map<string, T>} known @param {T[]} rows @param {string[]} removed
 */
function merge(known, rows, removed) {
  if (!rows.length && !removed.length) return known;
  const merged = new Map(known);
  for (const address of removed) merged.delete(address);
  for (const row of rows) merged.set(row.address, row);
  if (!known.size || rows.every((row) => known.has(row.address))) return merged;
  // New rows go to the others of their block.
  const blocks = groupBy(merged, ([address]) => blockOf(address));
  return new Map([...blocks.values()].flat());
}

export const isOperator = () => ['operator', 'admin'].includes(store.session?.role ?? '');

/** Reports whether the login is of one stack. It knows hosts only by name, zone and mode. */
export const isTenant = () => Boolean(store.session?.stack);

/** Reports whether buttons that change something are shown. */
export const mayChange = () => isOperator() && store.connection === 'live';

export const knownHostName = (address = '') => store.hosts.get(address)?.name ?? store.hostNames.get(address);

export const hostName = (address = '') => knownHostName(address) ?? short(address);

/** @param {string} time by the server's clock */
export const secondsSince = (time) => (Date.now() + store.skew - Date.parse(time)) / 1000;

let draw = () => {};
let frame = 0;

/** Sets the function that draws the page. @param {() => void} f */
export function onRedraw(f) {
  draw = f;
}

/** Draws the page with the next frame. A hidden tab has no frames. */
export function redraw() {
  frame ||= requestAnimationFrame(redrawNow);
}

/** Draws at once, so that the next key or click meets the result of this one. */
export function redrawNow() {
  cancelAnimationFrame(frame);
  frame = 0;
  draw();
}
