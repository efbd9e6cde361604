// How many more instances of each flavor fit, as `novaplan capacity` says it.

import { byCause } from './alike.js';
import { call } from './api.js';
import { h } from './dom.js';
import { count, groupBy, number } from './format.js';
import { href, remember } from './location.js';
import { survivalNotice, warningItem } from './plan.js';
import { PacedQuery } from './request.js';
import { store } from './store.js';
import { answer, bind, Folds, notice, plainTable, submit, withCode } from './widgets.js';

/** Not all that takes room shows in the store, so a count is also repeated at this interval. */
const refreshMs = 60_000;

/** Returns a function that gives the count for a pool, and renews it when the fleet changes. @param {string} pool */
function counter(pool) {
  /** @type {PacedQuery<wire.Capacity>} */
  const query = new PacedQuery(() => call('GET', 'capacity', { query: { cached: true, pool } }));
  return () => query.follow(store.summary.last_event, [...store.hosts.values()].map((host) => host.state),
    Math.floor(Date.now() / refreshMs));
}

/** @param {string[]} hosts */
const listHosts = (hosts) => (hosts.length > 4 ? count(hosts.length, 'host') : hosts.join(', '));

/**
 * Room for the guests of a lost host doesn't bring them back. This says how many would come back, and why not all.
 * @param {wire.Failover[]} failover @param {wire.Message[]} warnings
 */
function failoverNotice(failover, warnings) {
  const lacksMajority = (/** @type {wire.Failover} */ { host }) =>
    warnings.some(({ code, address }) => code === 'majority' && address === host);
  const sum = (/** @type {(host: wire.Failover) => number} */ of) => failover.reduce((n, host) => n + of(host), 0);
  const total = sum((f) => f.total);
  const back = sum((f) => (lacksMajority(f) ? 0 : f.back));
  const unasked = sum((f) => (lacksMajority(f) || f.obstacles?.length ? 0 : f.back));
  const causes = new Set(failover.flatMap((f) => Object.keys(f.waiting ?? {})));
  const obstacles =
    groupBy(failover.flatMap((f) => (f.obstacles ?? []).map((why) => ({ why, name: f.name }))), (o) => o.why);
  return total > 0 && notice(unasked < total ? 'warn' : '',
    `If their host died now, ${number(unasked)} of ${count(total, 'guest')} would come back by themselves`, [
      back > unasked && `${number(back - unasked)} would come back once an operator has fenced it.`,
      ...[...causes].map((cause) => `${number(sum((f) => f.waiting?.[cause] ?? 0))} would wait (${cause}).`),
      ...[...obstacles].slice(0, 4)
        .map(([why, all]) => withCode(`No automatic fencing of ${listHosts(all.map((o) => o.name))}: ${why}`)),
    ]);
}

/** @param {number} n */
const room = (n) => (n ? number(n) : h('b.warn', '0'));

/** @param {wire.FlavorCapacity} counted */
const row = ({ flavor, zone, now, one_host_lost: lost, worst_host: worst }) => [
  h(zone ? 'span.soft' : 'b', flavor), zone ?? h('b', 'All zones'), room(now), room(lost),
  worst ? h('a', { href: href('host', worst) }, worst) : '–',
];

/** @param {wire.Capacity} capacity @param {Folds} folds */
const report = ({ pool, flavors, survival, warnings, failover }, folds) => h('div.sections',
  h('div', survivalNotice(survival), failoverNotice(failover ?? [], warnings),
    h('ul', folds.list('warnings', byCause(warnings), warningItem))),
  flavors.length ? h('div.stack',
    h('p.meta', `Each row is how many more fit if no others are added, with their disks in ${pool}.`),
    plainTable(['Flavor', 'Zone', 'Now', 'One host lost', 'Worst host'], flavors.map(row))) :
    h('p.none', 'The applied spec has no flavors.'));

/** @param {Record<string, string>} parameters @returns {import('./app.js').View} */
export function capacityView({ pool = '' }) {
  const folds = new Folds(5);
  let counted = counter(pool);
  const onsubmit = submit(() => {
    pool = pool.trim();
    counted = counter(pool);
    remember({ pool });
  });
  const render = () => [
    h('div.title', h('h1', 'Capacity'), h('span.push'),
      h('form.fields', { onsubmit },
        h('label', 'Pool', h('input', { ...bind(pool, (typed) => (pool = typed)), placeholder: 'the most used' })),
        h('button', 'Count'))),
    answer(counted(), (capacity) => report(capacity, folds)),
  ];
  return { title: 'Capacity', section: 'Capacity', render };
}
