// Why an instance is where it is, as `novaplan explain` says it.

import { h } from './dom.js';
import { count, dotted, number } from './format.js';
import { messageNotice, unplacedNotice } from './plan.js';
import { hostName, isTenant } from './store.js';
import { ago, linkTo, plainTable } from './widgets.js';

const maxHosts = 5;

/** @param {wire.RankedHost} ranked */
const shares = ({ parts = [] }) => dotted(...parts.map(({ weigher, normalized, multiplier }) =>
  normalized * multiplier && `${weigher} ${(normalized * multiplier).toFixed(2)}`));

/**
 * @param {wire.Placement} placement
 * @param {string} when begins the first sentence
 * @param {string | undefined} marked the host that stands out
 * @param {(host: string) => import('./dom.js').Child} label
 */
function ranking({ candidates, ranked = [], rejections = [], note }, when, marked, label) {
  const best = ranked.filter(({ host }, n) => n < maxHosts || host === marked);
  const left = rejections.reduce((n, { hosts }) => n - hosts, candidates);
  return [
    h('p.soft', `${when}, ${number(left)} of ${count(candidates, 'host')} could take it.`),
    best.length > 0 && !isTenant() && plainTable(['Best hosts', 'Score', 'Points for'], best.map((each) => [
      h(each.host === marked ? 'b' : 'span', label(each.host)),
      each.weight.toFixed(2),
      h('span.soft', shares(each)),
    ])),
    rejections.map(({ filter, hosts, cause, example, reasons = [] }) => h('details', { key: filter },
      h('summary', `${count(hosts, 'host')} ${cause}`),
      reasons.slice(0, maxHosts).map(({ host, message }) => h('p', `${hostName(host)}: ${message}`)),
      h('p.soft', reasons.length ? hosts > maxHosts && `and ${number(hosts - maxHosts)} more` : example))),
    note && !isTenant() && h('p.soft', note),
  ];
}

/** A recorded decision has hosts by the names that they had then, so they are no links. @param {wire.Placement} then */
const decision = (then) => h('div',
  ranking(then, `When it was placed on ${then.host}`, then.host, (name) => [name, name === then.host && ' (chosen)']));

/** @param {wire.Placement} now @param {string} [current] the address of the instance's host */
const weighing = (now, current) =>
  ranking(now, 'If it were placed now', current, (host) => [linkTo(host), host === current && ' (here)']);

/** @param {wire.Explanation} explained @param {string} [host] */
export const explanation = ({ since, change, unplaced, messages, placement, placed }, host) => [
  since && h('p', `Put there by ${since}.`, placed && [' It arrived ', ago(placed.at), '.']),
  placed?.placement && decision(placed.placement),
  change && h('p', `The plan: ${change.action}`, change.to && ` to ${hostName(change.to)}`,
    ` (${change.reason.message}).`),
  unplaced && unplacedNotice(unplaced),
  messages?.map((message) => messageNotice('warn', message)),
  host && !placed?.placement && h('p.soft', 'The record has no decision of the scheduler for it.'),
  placement && (placed?.placement && !unplaced && !change?.to
    ? h('details', h('summary', 'How it would be placed now'), weighing(placement, host))
    : weighing(placement, host)),
];
