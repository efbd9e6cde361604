// Why an instance is where it is, as `novaplan explain` says it.

import { h } from './dom.js';
import { count, dotted, number } from './format.js';
import { messageNotice, unplacedNotice } from './plan.js';
import { hostName, isTenant } from './store.js';
import { linkTo, plainTable } from './widgets.js';

const maxHosts = 5;

/** @param {wire.RankedHost} ranked */
const shares = ({ parts = [] }) => dotted(...parts.map(({ weigher, normalized, multiplier }) =>
  normalized * multiplier && `${weigher} ${(normalized * multiplier).toFixed(2)}`));

/** @param {wire.Placement} placement @param {string} [current] the address of the instance's host */
function ranking({ candidates, ranked = [], rejections = [] }, current) {
  const best = ranked.filter(({ host }, n) => n < maxHosts || host === current);
  return [
    h('p.soft', `If it were placed now, ${number(ranked.length)} of ${count(candidates, 'host')} could take it.`),
    best.length > 0 && !isTenant() && plainTable(['Best hosts', 'Weight', 'Made of'], best.map((each) => [
      each.host === current ? h('b', linkTo(each.host), ' (here)') : linkTo(each.host),
      each.weight.toFixed(2),
      h('span.soft', shares(each)),
    ])),
    rejections.map(({ filter, hosts, example, reasons = [] }) => h('details', { key: filter },
      h('summary', `${filter} rules out ${count(hosts, 'host')}`),
      reasons.slice(0, maxHosts).map(({ host, message }) => h('p', `${hostName(host)}: ${message}`)),
      h('p.soft', reasons.length ? hosts > maxHosts && `and ${number(hosts - maxHosts)} more` : example))),
  ];
}

/** @param {wire.Explanation} explained @param {string} [host] */
export const explanation = ({ since, change, unplaced, messages, placement }, host) => [
  since && h('p', `Put there by ${since}.`),
  change && h('p', `The plan: ${change.action}`, change.to && ` to ${hostName(change.to)}`,
    ` (${change.reason.message}).`),
  unplaced && unplacedNotice(unplaced),
  messages?.map((message) => messageNotice('warn', message)),
  placement && ranking(placement, host),
];
