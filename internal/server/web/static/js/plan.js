// Shows a plan: errors and warnings, then the changes with the worst first.

import { byCause } from './alike.js';
import { h } from './dom.js';
import { capitalize, count, dotted, duration, groupBy, number, position, short } from './format.js';
import { hostName, store } from './store.js';
import { compactAddress, Folds, linkTo, nameOf, notice, withCode } from './widgets.js';

const destructive = ['terminate', 'rebuild', 'rebuild-elsewhere', 'revert-rebuild', 'delete-volume', 'discard',
  'restore-backup'];
const additive = ['create', 'create-volume', 'adopt', 'claim', 'upload', 'precache'];

/** @param {wire.Change} change */
function severity({ action, interrupts, weakens, facts }) {
  if (action === 'continue') return { rank: 5 };
  if (facts?.fills) return { rank: 4 };
  if (weakens || destructive.includes(action)) return { rank: 0, tone: 'bad' };
  if (interrupts || action === 'forget') return { rank: 1, tone: 'warn' };
  return { rank: additive.includes(action) ? 4 : action.endsWith('migrate') ? 3 : 2 };
}

/** Returns the name of a change, which its progress and the history have too. @param {wire.Change} change */
const verbOf = ({ action, verb = action, weakens }) =>
  (weakens && action === 'update' ? 'weaken' : verb.replace('-', ' '));

/** @param {wire.Plan} plan */
const byAction = (plan) => [...groupBy(plan.changes.toSorted((a, b) => severity(a).rank - severity(b).rank), verbOf)];

/** @param {wire.Plan} plan */
export const isEmpty = (plan) => !plan.changes.length && !plan.operations.length && !plan.cancel?.length;

/** @param {wire.Plan} plan */
export const isBlocked = (plan) => plan.errors.length > 0 || plan.unplaced.length > 0;

/** Reports whether `novaplan apply` would refuse the plan without asking. @param {wire.Plan} plan */
export const isRefused = (plan) =>
  Boolean(plan.read_only) || plan.errors.some((error) => error.blocks) || (isBlocked(plan) && isEmpty(plan));

/** Says what a plan does: "terminate 2, create 3". @param {wire.Plan} plan */
export const effect = (plan) =>
  byAction(plan).map(([action, changes]) => `${action} ${number(changes.length)}`).join(', ') || 'no guest changes';

/** Reports whether a plan changes nothing but hosts that can't be emptied. @param {wire.Plan} plan */
const isStuckDrain = ({ changes, errors }) => changes.length > 0 &&
  changes.every(({ address }) => errors.some((error) => error.code === 'drain-refused' && error.address === address));

/** Says who notices and what is lost, like the last line of `novaplan plan`. @param {wire.Plan} plan */
export function consequences(plan) {
  if (isRefused(plan)) return 'Nothing can be applied until the errors are fixed.';
  if (isStuckDrain(plan)) return [h('b.bad', 'No guest moves. '), 'The host only stops taking new ones.'];
  const { interrupt, lost_disks: lost, estimate_seconds: seconds } = plan.summary;
  const weakened = plan.changes.flatMap((change) => change.weakens ?? []).length;
  const irreversible = plan.changes.filter((change) => change.irreversible).length;
  const silent = new Set(plan.hosts.flatMap(({ address, reachable }) => (reachable ? [] : address)));
  const stopsUnseen = plan.changes.some(({ action, address }) =>
    action === 'stop' && silent.has(store.instances.get(address)?.host ?? ''));
  return [
    isBlocked(plan) && h('b.bad', 'Only a part can be done. '),
    interrupt > 0 && h('b.warn', `Interrupts ${count(interrupt, 'guest')}. `),
    lost > 0 && [h('b.bad', `Destroys ${count(lost, 'disk')}`), ': the content goes to the trash. '],
    weakened > 0 && h('b.bad', `Weakens ${count(weakened, 'protection')}. `),
    irreversible > 0 && h('b.warn', `${count(irreversible, 'change')} can’t be undone. `),
    stopsUnseen && h('b.warn', 'A guest whose host doesn’t answer may still run, and is stopped once it does. '),
    !interrupt && !lost && !stopsUnseen && 'No guest is interrupted. ',
    Boolean(seconds) && `About ${duration(seconds ?? 0)}.`,
  ];
}

/** @param {'warn' | 'bad'} tone @param {wire.Message} message */
export function messageNotice(tone, { summary, detail = [], source }) {
  const where = source?.file && !summary.includes(source.file) && ` (${position(source)})`;
  return notice(tone, [tone === 'bad' ? 'Error: ' : 'Warning: ', withCode(summary), where], detail.map(withCode));
}

/** Shows the first of the warnings that have one cause, and the others on request. @param {wire.Message[]} group */
export const warningItem = ([first, ...others]) => h('li', others.length === 0 ? messageNotice('warn', first) : [
  messageNotice('warn', { ...first, summary: `${first.summary} (1 of ${number(others.length + 1)} alike)` }),
  h('details', h('summary', `${number(others.length)} more`),
    h('pre.code', others.map((message) => message.summary).join('\n'))),
]);

/** Gives the verdict on N+1. The reasons of a failure are among the messages. @param {wire.Survival} survival */
export function survivalNotice({ loss, checked, failing, bound, local, on_replica: replicated = 0 }) {
  const limits = [
    bound > 0 && `Not counted: ${count(bound, 'guest')} that would wait, being pinned or otherwise bound to a ${loss}.`,
    replicated > 0 && `${count(replicated, 'guest')} with a replica would come back only on its host.`,
    local > 0 && `${count(local, 'guest')} with local disks would need a restore from a backup.`,
  ];
  if (failing.length) {
    return notice('warn', `N+1 isn’t assured for ${number(failing.length)} of ${count(checked, loss)}`, limits);
  }
  return checked > 0 && notice('', 'N+1 holds',
    [`The guests of any one lost ${loss} would find a place (${count(checked, loss)} checked).`, ...limits]);
}

/** @param {wire.Unplaced} unplaced @param {string} [chosen] the address of the host that the user asked for */
export function unplacedNotice({ address, reason, placement }, chosen) {
  const nearest = placement?.nearest;
  const headline = `${nameOf(address)} can’t ${chosen ? `move to ${hostName(chosen)}` : 'be placed'}`;
  return notice('bad', headline, nearest && nearest.host === chosen ? [nearest.message] :
    [reason.message, nearest && `Nearest: ${hostName(nearest.host)}, ${nearest.message}`]);
}

/** Returns the unplaced instances, except those that the error of a drain lists already. @param {wire.Plan} plan */
function unexplained({ unplaced, errors }) {
  const listed = new Set(errors.flatMap((error) => error.detail ?? []));
  return unplaced.filter(({ address, reason }) => !listed.has(`${address}  ${reason.message}`));
}

/** @param {wire.Change} change */
const signature = ({ address, action, from, to, attributes }) =>
  JSON.stringify([address, action, from, to, attributes]);

/** @param {wire.Change} change @param {wire.Plan} plan @param {Set<string>} [seen] signatures of the plan before */
function changeLine(change, plan, seen) {
  const hosts = [...new Set([change.from, change.to])].filter((address) => address && address !== change.address)
    .map((address) => plan.hosts.find((host) => host.address === address)?.name ?? hostName(address));
  return h('li.change',
    h('span', h('b', linkTo(change.address, change.name)),
      seen && !seen.has(signature(change)) && [' ', h('mark', 'new')],
      change.address.includes('instance.') && nameOf(change.address, change.name) !== short(change.address) &&
        h('small', compactAddress(change.address))),
    h('span.soft', hosts.join(' → ')),
    h('div',
      change.attributes?.filter((a) => !change.texts?.some((text) => text.name === a.name))
        .map((a) => h('p', a.name, ' ', h('del', a.old || 'none'), ' → ', h('ins', a.new || 'none'))),
      change.texts?.map((text) => h('div', h('p', text.name), h('pre.code', text.lines.join('\n')))),
      change.weakens?.map((consequence) => h('p', h('b.bad', 'Weakens a protection: '), consequence)),
      change.irreversible && h('p', h('b.warn', 'Can’t be undone: '), change.irreversible),
      h('small', dotted(...change.details ?? [], change.reason.message))));
}

/** Returns the function that draws a plan, and remembers how far its lists are unfolded. */
export function planPresenter() {
  const folds = new Folds(25);
  const messages = new Folds(5);

  /**
   * @param {wire.Plan} plan
   * @param {wire.Plan} [before] the plan that it replaces; differences are marked
   * @param {string} [chosen] the address of the host that a migration asks for
   */
  return (plan, before, chosen) => {
    const seen = before && new Set(before.changes.map(signature));
    const kept = before && new Set(plan.changes.map(signature));
    const dropped = before?.changes.filter((change) => !kept?.has(signature(change))) ?? [];
    /** @param {string} title @param {wire.Change[]} changes @param {string} [tone] */
    const section = (title, changes, tone) => {
      const newFirst = seen && changes.toSorted((a, b) => +seen.has(signature(a)) - +seen.has(signature(b)));
      return h('section.changes', { key: title },
        h('h2', { class: tone }, title, ' ', h('small', number(changes.length))),
        h('ul', folds.list(title, newFirst ?? changes, (change) => changeLine(change, plan, seen))));
    };
    return h('div.plan',
      plan.read_only && notice('bad', plan.read_only),
      h('ul',
        messages.list('errors', plan.errors, (message) => h('li', messageNotice('bad', message))),
        messages.list('unplaced', unexplained(plan), (unplaced) => h('li', unplacedNotice(unplaced, chosen))),
        messages.list('warnings', byCause(plan.warnings), warningItem)),
      byAction(plan).map(([action, changes]) => section(capitalize(action), changes, severity(changes[0]).tone)),
      dropped.length > 0 && section('No longer in the plan', dropped, 'soft'),
      plan.cancel && h('p.none', `Withdraws ${count(plan.cancel.length, 'operation')} approved earlier.`),
      isEmpty(plan) && !isBlocked(plan) &&
        h('p.none', plan.summary.unseen_hosts ? 'No changes on the hosts that could be read.' : 'No changes.'),
      plan.survival && survivalNotice(plan.survival),
      plan.text && h('details', h('summary', 'As novaplan plan prints it'), h('pre.code.printed', plan.text)));
  };
}
