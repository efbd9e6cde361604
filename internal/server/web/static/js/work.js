// Operations, grouped by the request that approved them, and how far they are.

import { memo } from './dom.js';
import { capitalize, count, dotted, duration, groupBy, number } from './format.js';
import { get, Query } from './request.js';
import { hostName, secondsSince, store } from './store.js';
import { nameOf } from './widgets.js';

/**
 * @typedef {wire.Work & {partial?: boolean}} Work is partial if its counts may lack operations that weren't sent
 * @typedef {Work & {title: string, operations: wire.Operation[], part: number}} Request
 */

/** @type {Query<wire.Operations>} */
const recent = new Query(() => get('operations', { limit: 200, instance: store.about && onlyAddress() }));
const onlyAddress = () => (store.instances.size === 1 ? [...store.instances.keys()][0] : undefined);
/** @type {wire.Operation[]} */
const none = [];
const versionOf = memo((/** @type {wire.Summary} */ { last_event: event, work }) =>
  [event, ...work.flatMap((each) => [each.pending, each.running])].join());

/** Returns a text that changes whenever an operation begins or ends. */
export const workVersion = () => versionOf(store.summary);

/** Follows the operations that matter most: running, failed, pending, and the latest ones. */
export const recentQuery = () => recent.follow(workVersion());
export const recentOperations = () => recentQuery().value?.operations ?? none;

const runningByInstance = memo((/** @type {wire.Operation[]} */ operations) =>
  new Map(operations.filter((o) => o.phase === 'running').map((o) => [o.instance, o])));

/** @param {string} address of an instance */
export const runningOn = (address) => runningByInstance(recentOperations()).get(address);

/** @param {wire.Operation} o */
export const subjectOf = (o) => o.instance ?? o.volume ?? o.snapshot ?? o.image ?? o.to ?? o.from;

/** Returns the name of an operation as the command line has it. @param {wire.Operation} operation */
export function verbOf({ action, name = action }) {
  return action === 'backups' ? `${name} backups` : name.replace('-', ' '); // Work on backups has no other subject.
}

/** Returns how far the copying of an operation is, if it copies anything. @param {wire.Operation} operation */
export function transferOf({ id, phase }) {
  const report = store.progress.get(id);
  if (phase !== 'running' || !report?.total) return undefined;
  const { done = 0, total, remaining = Math.max(0, total - done), rate = 0, seconds_left: seconds } = report;
  return { done, total, rate, seconds, part: Math.max(0, 1 - remaining / total) };
}

/** @param {Work} work @param {wire.Operation[]} operations */
function titleOf({ total, reason, partial }, operations) {
  const [first] = operations;
  if (!first) return count(total, 'operation');
  if (reason.code.includes('drain') && operations.every((o) => o.from === first.from)) {
    return `Drain ${hostName(first.from)}`;
  }
  if (total === 1 && !partial) return `${capitalize(verbOf(first))} ${nameOf(subjectOf(first))}`;
  const counted = [...groupBy(operations, verbOf)]
    .map(([verb, all]) => (operations.length === total && !partial ? `${verb} ${number(all.length)}` : verb));
  return capitalize(counted.join(', '));
}

/** @param {Work} work @param {wire.Operation[]} operations @returns {Request} */
function describe(work, operations) {
  const ended = work.total - work.pending - work.running;
  const part = operations.reduce((sum, o) => sum + (transferOf(o)?.part ?? 0), ended) / work.total;
  return { ...work, operations, title: titleOf(work, operations), part: Math.min(part, 1) };
}

export const requestsUnderWay = (operations = recentOperations()) =>
  store.summary.work.map((work) => describe(work, operations.filter((o) => (o.request ?? '') === work.request)));

/** Returns the requests that aren't under way, the newest first. @param {wire.Operations} found */
export function otherRequests({ operations, total }) {
  // The server leaves out those that ended first, so a request that was approved after them is whole. It ranks upkeep,
  // such as backups, apart from other work.
  const wholeAfter = (/** @type {boolean | undefined} */ upkeep) => (total === operations.length ? -Infinity : Math.min(
    ...operations.flatMap((o) => (o.ended && o.phase !== 'failed' && o.upkeep === upkeep ? Date.parse(o.ended) : []))));
  const [upkeepWholeAfter, othersWholeAfter] = [wholeAfter(true), wholeAfter(undefined)];
  const groups = groupBy(operations, (o) => o.request ?? '');
  for (const { request } of store.summary.work) groups.delete(request);
  return [...groups].reverse().map(([request, own]) => {
    const [pending, running, done, failed] = ['pending', 'running', 'done', 'failed']
      .map((phase) => own.filter((o) => o.phase === phase).length);
    const { reason, approved } = own[own.length - 1];
    const partial = Date.parse(approved) <= (own.some((o) => o.upkeep) ? upkeepWholeAfter : othersWholeAfter);
    return describe({ request, reason, approved, total: own.length, pending, running, done, failed, partial }, own);
  });
}

/** Estimates from the rates once all has started, and until then from the pace so far. @param {Request} request */
function secondsLeft({ operations, pending, running, part, approved }) {
  if (!pending) return Math.max(0, ...operations.map((o) => transferOf(o)?.seconds ?? 0));
  return running && part > 0.05 ? secondsSince(approved) * (1 - part) / part : 0;
}

/** @param {Request} request */
export function describeProgress(request) {
  const left = secondsLeft(request);
  const { total, pending, running, done, failed, partial } = request;
  const cancelled = total - pending - running - done - failed;
  return dotted(partial ? `at least ${number(done)} done` : `${number(done)} of ${number(total)} done`,
    failed && `${number(failed)} failed`, cancelled && `${number(cancelled)} cancelled`,
    left >= 1 && `about ${duration(left)} left`);
}
