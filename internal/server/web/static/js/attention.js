// "Needs attention": the plans that wait, the rest of the server's list, and the work under way. Each line has one link.

import { byCause } from './alike.js';
import { h } from './dom.js';
import { fencingItem } from './fencing.js';
import { count, dotted, duration, stackLabel } from './format.js';
import { href } from './location.js';
import { isOperator, secondsSince, store } from './store.js';
import { ago, hrefOf, nameOf, progressBar, withCode } from './widgets.js';
import { describeProgress, requestsUnderWay } from './work.js';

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

/** The headline of each kind in the server's list; % stands for the subject. @type {Record<string, string>} */
const titles = {
  no_leader: 'No server leads', cut_off: 'Nothing is being repaired', evacuation: 'Guests are left on %',
  pool_full: 'No space: %', pool_filling: 'Little space: %', storage_missing: '% lacks storage',
  disk_lost: '% has lost a disk', guest_down: '% isn’t running', frozen: '% is frozen',
  stop_broken: '% runs against its stop', unplugged: '% is cut off from its network',
  fence_device: 'A fence device of % fails', backup_failing: 'Backups of % fail', backup_overdue: '% lacks a backup',
  backup_damaged: 'A backup of % is damaged', backup_uncopied: '% lacks an off-site copy',
  backup_unreadable: 'A backup of % could not be read',
  failover: 'No failover: %', n_plus_one: 'No host can be spared', member_unhealthy: 'Unhealthy: %',
  certificate: 'The certificate of % ends', spec_refused: 'The folder is refused', drift: '% isn’t as recorded',
  unreached: '% isn’t as the spec says', not_ready: '% isn’t ready', rollout_halted: '% has halted a rollout',
  roll_interrupted: 'A roll has stopped', plan_waiting: '% waits for approval',
  site: 'The site is down or starting', stalled: 'Work on % has stalled', copy_held: 'A copy of % stays in the trash',
  member_unfit: 'Not fit to lead: %', too_few_servers: 'No server can be spared',
  repository: 'The branch can’t be followed', overridden: 'Applied from elsewhere: %',
  restored: 'Restored from an archive: %', task_failing: 'A task of % fails',
  cannot_start: '% may not start again', replica_behind: 'Replica behind: %',
  server_disk: 'Little space: %', receiver_failing: 'Messages to % fail', clock: 'Wrong time: %',
  credential: 'A credential in use ends', member_outdated: 'Not upgraded: %', setting: 'Check server.hcl of %',
};

/** The views of the kinds whose subject has none of its own. @type {Record<string, string | undefined>} */
const views = {
  spec_refused: '#/spec', member_unhealthy: '#/servers', too_few_servers: '#/servers', n_plus_one: '#/capacity',
};

/** @param {wire.Attention} item */
function titleOf({ kind, subject }) {
  const host = store.hosts.get(subject);
  if (kind === 'host_silent' && host) return hostItem(host).title;
  if (kind === 'fencing' && host?.fencing) return fencingItem(host, host.fencing).title;
  return (titles[kind] ?? '%').replace('%', () => nameOf(subject));
}

/** @param {wire.Attention[]} alike items with one cause @returns {Item} */
function listedItem([first, ...others]) {
  const names = others.slice(0, 8).map(({ subject }) => nameOf(subject)).join(', ');
  return {
    tone: { critical: 'bad', warning: 'warn' }[first.severity] ?? '', title: titleOf(first),
    href: views[first.kind] ?? hrefOf(first.subject),
    text: [
      withCode(dotted(first.problem, others.length && `${others.length} more alike: ${names}`)), h('br'),
      withCode(`To do: ${first.remedy}`),
    ],
  };
}

/** A plan that waits has a line of its own. @param {wire.Attention} item */
const hasNoOwnLine = ({ kind, subject }) => kind !== 'plan_waiting' || store.hosts.has(subject);

/** Returns the server's items that match, those with one cause together. */
export function listedItems(matches = hasNoOwnLine) {
  const shown = (store.summary.attention ?? []).filter(matches);
  return byCause(shown.map((item) => (
    { ...item, code: item.kind + item.severity, address: item.subject, summary: item.problem, detail: undefined }
  ))).map(listedItem);
}

/** Says how many items the server has left out, and that a folder isn't applied, which is no fault. */
function remarks() {
  const { attention_omitted: omitted, folder, unapplied, waiting, revision } = store.summary;
  return [
    Boolean(omitted) &&
      h('p.meta', h('code', 'novaplan status -o wide'), ` lists ${count(omitted ?? 0, 'more item')}.`),
    unapplied && !folder?.problem && !waiting.length && h('p.meta',
      h('a', { href: '#/spec' }, 'The folder differs from the applied spec'), '. Run ', h('code', 'novaplan apply'),
      ` in ${folder?.path}`, revision > 0 && `, or put the files back as in revision ${revision}`, '.'),
  ];
}

/** Whether the list has nothing that would contradict "all as wanted". */
export function isAllWell() {
  const { attention: listed = [], attention_omitted: omitted, unapplied, waiting } = store.summary;
  return !omitted && !unapplied && !waiting.length && listed.every(({ severity }) => severity === 'info');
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
export const attention = (folds) => [
  h('ul.needs', { 'aria-label': 'Needs attention' },
    folds.list('plans', store.summary.waiting.map(planItem), attentionLine),
    folds.list('listed', listedItems(), attentionLine),
    folds.list('work', requestsUnderWay().map(workItem), attentionLine)),
  h('div', remarks()),
];
