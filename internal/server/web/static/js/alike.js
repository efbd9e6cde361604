// Groups the messages that have one cause, by the rules of the Go package internal/alike.

import { groupBy } from './format.js';
import { store } from './store.js';
import { nameOf } from './widgets.js';

/** Up to this many similar messages, their differences are worth reading. */
const few = 3;
const word = /(?:[.:+@?=&]*(?:[\w/-]+|\[(?:\d+|"(?:[^"\\]|\\.)*")\]))+/g;
const particular =
  /^(?:[\d/]|np-|[\da-f]{8}-|[\da-f]+:|(?:[\w-]+\/)?(?:instance|volume|snapshot|host|module)[.[])|:\/\/|^[\w-]+\[/;

/**
 * Groups the messages that differ in their subjects only, and many that differ in particulars too.
 * @template {wire.Message} T @param {T[]} messages
 */
export function byCause(messages) {
  const hosts = new Set([...store.hosts.values()].map((host) => host.name));
  /** @param {T} message @param {(w: string) => boolean} isMasked */
  const key = ({ code, address = '', summary, detail = [] }, isMasked) => {
    const names = [address, !summary.includes(address) && nameOf(address), 'a'];
    const text = [code, summary, ...detail].join('\n');
    return text.replace(word, (w) => (names.includes(w) || isMasked(w) ? '*' : w)).replaceAll("'*'", '*');
  };
  /** @param {T} message */
  const similar = (message) =>
    key(message, (w) => hosts.has(w) || particular.test(w)).replace(/\*(?:(?:, | and )\*(?: more)?)+/g, '*');
  return [...groupBy(messages, similar).values()].flatMap((group) => {
    const same = groupBy(group, (message) => key(message, () => false));
    return same.size > few ? [group] : [...same.values()];
  });
}
