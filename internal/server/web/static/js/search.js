// Searches rows in memory. As in GET /v1/instances, all words must match; `field:word` looks in one field only, and
// `-word` negates. `field:"text"` wants the whole field to be that text.

import { pairs, short } from './format.js';
import { store } from './store.js';

/** Reports whether an instance is known to be in another state than the spec says. @param {wire.Instance} instance */
export const differs = ({ state, wanted }) =>
  state !== wanted && !['unknown', 'building', 'migrating', 'terminating'].includes(state);

/** @param {wire.Instance} instance */
export const instanceFields = (instance) => ({
  name: instance.name,
  address: instance.address,
  ip: instance.addresses?.join(' '),
  host: instance.host_name,
  zone: store.hosts.get(instance.host ?? '')?.zone,
  flavor: short(instance.flavor),
  image: short(instance.image),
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
 * @param {T[]} rows @param {string} text @param {(row: T) => Record<string, string | undefined>} fieldsOf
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
 * @param {string} word @param {string[]} names of the fields
 * @returns {(fields: Record<string, string | undefined>) => boolean}
 */
function compile(word, names) {
  if (/^-[^-]/.test(word)) {
    const test = compile(word.slice(1), names);
    return (fields) => !test(fields);
  }
  const [, name = '', value = ''] = /^(\w+):(.*)/.exec(word) ?? [];
  // An IPv6 address has colons too.
  if (!names.includes(name)) return (fields) => names.some((each) => fields[each]?.toLowerCase().includes(word));
  if (/^".*"$/.test(value)) return (fields) => (fields[name] ?? '').toLowerCase() === value.slice(1, -1);
  return (fields) => (fields[name] ?? '').toLowerCase().includes(value);
}
