// "Needs attention": decisions first, then failures, then work under way. Each line has one link.

import { byCause } from './alike.js';
import { isFailing } from './capacity.js';
import { h } from './dom.js';
import { deviceItems, fencingItem } from './fencing.js';
import { count, dotted, duration, stackLabel } from './format.js';
import { href } from './location.js';
import { isOperator, secondsSince, store } from './store.js';
import { ago, hrefOf, nameOf, progressBar } from './widgets.js';
import { describeProgress, recentFailures, requestsUnderWay, subjectOf, verbOf } from './work.js';

/** @typedef {{tone: string, title: string, text: import('./dom.js').Child, href?: string, verb?: string}} Item */

/** @param {wire.PendingPlan} plan @returns {Item} */
export const planItem = (plan) => ({
  tone: 'warn', title: 'A plan waits for approval',
  text: [dotted(stackLabel(plan.stack), plan.summary, plan.by), ' · ', ago(plan.at)],
  href: href('plans', plan.id), verb: isOperator() ? 'Review' : 'Read',
});

/** @param {wire.Host} host @returns {Item} */
export function hostItem({ name, state, last_seen: seen, failed_driver: driver, spoke, instances }) {
  const item = { tone: 'bad', href: href('host', name) };
  if (state === 'foreign') return { ...item, title: `${name} belongs to another cluster`, text: 'It is left alone.' };
  const text = [
    seen && `For ${duration(secondsSince(seen))}. `,
    instances ? `Its ${count(instances, 'instance')} may still run, and won’t be started elsewhere until it’s fenced.` :
      'It’s empty.',
  ];
  const trouble = spoke === 'libvirt' ? 'is on, but can’t be read' : 'doesn’t answer';
  return { ...item, title: driver ? `${name} lacks libvirt’s ${driver} driver` : `${name} ${trouble}`, text };
}

/** @returns {Item[]} */
function failures() {
  const { folder, keeping, unapplied, waiting, revision } = store.summary;
  const hosts = [...store.hosts.values()].filter((host) => host.fencing || isFailing(host));
  const items = hosts.map((host) => (host.fencing ? fencingItem(host, host.fencing) : hostItem(host)));
  if (keeping?.cut_off) items.unshift({ tone: 'bad', title: 'Nothing is being repaired', text: keeping.cut_off });
  if (folder?.problem) {
    items.unshift({ tone: 'bad', title: 'The folder is refused', text: folder.problem, href: '#/spec' });
  } else if (unapplied && !waiting.length) {
    items.push({
      tone: 'warn', title: 'The folder differs from the spec in force', href: '#/spec',
      text: ['Run ', h('code', 'novaplan apply'), ` in ${folder?.path}`,
        revision > 0 && `, or put the files back as in revision ${revision}`, '.'],
    });
  }
  for (const [first, ...others] of recentFailures()) {
    items.push({
      tone: 'bad', title: `Failed: ${verbOf(first)} ${nameOf(subjectOf(first))}`,
      text: dotted(first.error, others.length && `${others.length} more failed`),
      href: href('operations', first.request),
    });
  }
  const drift = (keeping?.drift ?? []).filter(({ address }) => !hosts.some((host) => host.address === address))
    .map((found) => ({ ...found, code: found.policy, summary: found.message }));
  for (const [{ address, message, since, policy }, ...others] of byCause(drift)) {
    const also = others.length && `${others.length} more alike: ${others.map((d) => nameOf(d.address)).join(', ')}`;
    items.push({
      tone: 'warn', title: `${nameOf(address)} isn’t as recorded`, href: hrefOf(address),
      text: [dotted(message, policy === 'mend' && 'to be repaired', also), ' · ', ago(since)],
    });
  }
  return [...items, ...[...store.hosts.values()].flatMap(deviceItems)];
}

/** @param {import('./work.js').Request} request @returns {Item} */
export const workItem = (request) => ({
  tone: '', title: request.title, text: [progressBar(request.part, request.title), describeProgress(request)],
  href: href('operations', request.request), verb: 'Follow',
});

/** @param {Item} item */
export const attentionLine = ({ tone, title, text, href: to, verb = 'Look' }) =>
  h('li', { 'data-tone': tone }, h('b', title), h('span', text), to && h('a.button', { href: to }, verb));

/** @param {import('./widgets.js').Folds} folds */
export const attention = (folds) => h('ul.needs', { 'aria-label': 'Needs attention' },
  folds.list('plans', store.summary.waiting.map(planItem), attentionLine),
  folds.list('failures', failures(), attentionLine),
  folds.list('work', requestsUnderWay().map(workItem), attentionLine));
