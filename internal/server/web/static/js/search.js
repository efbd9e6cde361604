// Searches rows in memory. As in GET /v1/instances, all words must match; `field:word` looks in one field only, and
// `-word` negates. `field:"text"` wants the whole field to be that text. A field that is a list is searched only
// by its name, and one of its elements must match.

import { pairs, short } from './format.js';
import { store } from './store.js';

/** @typedef {Record<string, string | string[] | undefined>} Fields */

/** Returns the word that finds a whole field, but for its quotes. @param {string} name @param {string} text */
export const exactly = (name, text) => `${name}:"${text.replaceAll('"', '')}"`;

/** Reports whether an instance is known to be in another state than the spec says. @param {wire.Instance} instance */
export const differs = ({ state, wanted }) =>
  state !== wanted && !['unknown', 'building', 'migrating', 'terminating'].includes(state);

/** @param {wire.Instance} instance */
export const instanceFields = (instance) => ({
  name: instance.name,
  booted: instance.boot_name,
  address: instance.address,
  ip: instance.addresses ?? [],
  ips: instance.addresses?.join(' '),
  host: instance.host_name,
  zone: store.hosts.get(instance.host ?? '')?.zone,
  flavor: short(instance.flavor),
  image: short(instance.image),
  network: instance.networks?.map(short) ?? [],
  pool: instance.pools ?? [],
  state: instance.state,
  label: pairs(instance.metadata).join(' '),
  is: [differs(instance) && 'differing', instance.locked && 'locked', instance.outdated && 'outdated']
    .filter(Boolean).join(' '),
});

/** @param {wire.Host} host */
export const hostFields = ({ name, address, zone, state, mode, labels }) =>
  ({ name, address, zone, state, mode, label: pairs(labels).join(' ') });

/**
 * @template T
 * @param {T[]} rows @param {string} text @param {(row: T) => Fields} fieldsOf
 */
export function search(rows, text, fieldsOf) {
  const words = text.toLowerCase().match(/-?\w+:"[^"]*"|\S+/g);
  if (!words || !rows.length) return rows;
  const names = Object.keys(fieldsOf(rows[0]));
  const tests = words.map((word) => compile(word, names));
  return rows.filter((row) => {
    const fields = fieldsOf(row);
    return tests.every((test) => test(fields));
  });
}

/**
 * Puts first the rows of which a field is the whole text, so that 10.0.0.4 leads to that guest and not to 10.0.0.45.
 * @template T
 * @param {T[]} rows @param {string} text @param {(row: T) => Fields} fieldsOf
 */
export function exactFirst(rows, text, fieldsOf) {
  const whole = text.trim().toLowerCase();
  const isExact = (/** @type {T} */ row) => Object.values(fieldsOf(row)).flat().some((one) => one?.toLowerCase() === whole);
  const exact = new Set(whole ? rows.filter(isExact) : []);
  return [...exact, ...rows.filter((row) => !exact.has(row))];
}

/**
 * @param {string} word @param {string[]} names of the fields
 * @returns {(fields: Fields) => boolean}
 */
function compile(word, names) {
  if (/^-[^-]/.test(word)) {
    const test = compile(word.slice(1), names);
    return (fields) => !test(fields);
  }
  const [, name = '', value = ''] = /^(\w+):(.*)/.exec(word) ?? [];
  // An IPv6 address has colons too.
  if (!names.includes(name)) {
    return (fields) => Object.values(fields)
      .some((text) => typeof text === 'string' && text.toLowerCase().includes(word));
  }
  /** @type {(text: string) => boolean} */
  const matches = /^".*"$/.test(value) ? (text) => text.replaceAll('"', '') === value.slice(1, -1) :
    (text) => text.includes(value);
  return (fields) => [fields[name] ?? ''].flat().some((text) => matches(text.toLowerCase()));
}
