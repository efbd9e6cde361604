// How many more instances of each flavor fit, as `novaplan capacity` says it.

import { byCause } from './alike.js';
import { call } from './api.js';
import { h } from './dom.js';
import { number } from './format.js';
import { href, remember } from './location.js';
import { survivalNotice, warningItem } from './plan.js';
import { Query } from './request.js';
import { store } from './store.js';
import { answer, bind, Folds, plainTable, submit } from './widgets.js';

/** A count can take the server a second, so the next one waits this many times as long, and `minRestMs` at least. */
const restFactor = 10;
const minRestMs = 2000;
/** Not all that takes room shows in the store, so a count is also repeated at this interval. */
const refreshMs = 60_000;

/** Returns a function that gives the count for a pool, and renews it when the fleet changes. @param {string} pool */
function counter(pool) {
  let restUntil = 0;
  /** @type {Query<wire.Capacity>} */
  const query = new Query(() => {
    const begun = performance.now();
    return call('GET', 'capacity', { query: { cached: true, pool } }).finally(() => {
      const now = performance.now();
      restUntil = now + Math.min(refreshMs, Math.max(minRestMs, restFactor * (now - begun)));
    });
  });
  return () => {
    const now = performance.now();
    if (now < restUntil) return query;
    const states = [...store.hosts.values()].map((host) => host.state);
    return query.follow(store.summary.last_event, states, Math.floor(now / refreshMs));
  };
}

/** @param {number} n */
const room = (n) => (n ? number(n) : h('b.warn', '0'));

/** @param {wire.FlavorCapacity} counted */
const row = ({ flavor, zone, now, one_host_lost: lost, worst_host: worst }) => [
  h(zone ? 'span.soft' : 'b', flavor), zone ?? h('b', 'All zones'), room(now), room(lost),
  worst ? h('a', { href: href('host', worst) }, worst) : '–',
];

/** @param {wire.Capacity} capacity @param {Folds} folds */
const report = ({ pool, flavors, survival, warnings }, folds) => h('div.sections',
  h('div', survivalNotice(survival),
    h('ul', folds.list('warnings', byCause(warnings), warningItem))),
  flavors.length ? h('div.stack',
    h('p.meta', `Each row is how many more fit if no others are added, with their disks in ${pool}.`),
    plainTable(['Flavor', 'Zone', 'Now', 'One host lost', 'Worst host'], flavors.map(row))) :
    h('p.none', 'The spec in force has no flavors.'));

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
