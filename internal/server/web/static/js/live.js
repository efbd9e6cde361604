// Keeps the store current: one request waits for rows that change, and one stream brings the progress of operations.

import { asProblem, call } from './api.js';
import { here } from './location.js';
import { applyOverview, redraw, store } from './store.js';

const waitSeconds = 20;
/** A request that is overdue by this many seconds has lost its connection without a word. */
const graceSeconds = 10;

/** Waits 1, 2, 4, 8 and then 15 seconds. @param {number} failures in a row before this one */
export const backOff = (failures) => new Promise((resolve) => setTimeout(resolve, Math.min(2 ** failures, 15) * 1000));

/** Whether a view has needed more than the guest on which the tab was opened. */
let needsAll = false;
let request = new AbortController();
const hasAll = Promise.withResolvers();

/** Returns the word for the guest whose view is shown, unless the whole fleet is needed. */
function onlyGuest() {
  needsAll ||= here().kind !== 'instance';
  return needsAll ? '' : here().name;
}

/** Follows the whole fleet from now on. The promise is fulfilled once the store has it. */
export function followAll() {
  if (!needsAll) request.abort();
  needsAll = true;
  return hasAll.promise;
}

/** Follows the fleet, and returns when the session has ended. */
export async function followFleet() {
  let since = '';
  for (let failures = 0; ; redraw()) {
    if (document.hidden && store.loaded) await pauseWhileHidden();
    const timeout = AbortSignal.timeout((waitSeconds + graceSeconds) * 1000);
    request = watchVisibility();
    try {
      const about = onlyGuest();
      const query = since && about === store.about ? { since, wait: `${waitSeconds}s` } : {};
      const hints = about ? { 'Novaplan-About': encodeURIComponent(about) } : undefined;
      /** @type {wire.Overview} */
      const overview = await call('GET', 'overview', { query, hints, signal: AbortSignal.any([timeout, request.signal]) });
      applyOverview(overview, about);
      if (!about) hasAll.resolve(undefined);
      since = overview.cursor;
      failures = 0;
      store.connection = 'live';
      store.currentAt = Date.now();
      openStream();
    } catch (error) {
      const problem = asProblem(error);
      closeStream();
      if (problem.status === 401) return;
      if (request.signal.aborted) continue;
      since = '';
      await noteFailure(problem);
      await backOff(failures++);
    } finally {
      request.abort();
    }
  }
}

/** Returns a controller that aborts when the tab is hidden. */
function watchVisibility() {
  const controller = new AbortController();
  const { signal } = controller;
  document.addEventListener('visibilitychange', () => document.hidden && controller.abort(), { signal });
  return controller;
}

/** A hidden tab holds no connection, because over HTTP/1.1 a browser has only six for all tabs together. */
function pauseWhileHidden() {
  closeStream();
  return new Promise((resolve) => document.addEventListener('visibilitychange', resolve, { once: true }));
}

/** @param {import('./api.js').Problem} problem */
async function noteFailure(problem) {
  store.connection = ['no-leader', 'unavailable'].includes(problem.code) ? 'stale' : 'lost';
  store.complaint = problem.code === 'unreachable' ? '' : problem.message;
  // Only a leader observes hosts, so its last answer is better than what another member knows.
  if (store.connection === 'stale' && !store.loaded) {
    await call('GET', 'overview', { query: { stale: true } }).then((o) => applyOverview(o), asProblem);
  }
  redraw();
}

/** @type {EventSource | undefined} */
let stream;

function openStream() {
  if (stream) return;
  stream = new EventSource('v1/events?progress=true');
  // The next overview opens a new stream. The browser's own retry would resume at an event that may be compacted.
  stream.onerror = closeStream;
  stream.addEventListener('progress', (event) => {
    /** @type {wire.Progress} */
    const report = JSON.parse(event.data);
    if (report.operation.phase === 'running') store.progress.set(report.operation.id, report);
    else store.progress.delete(report.operation.id);
    redraw();
  });
}

function closeStream() {
  stream?.close();
  stream = undefined;
  store.progress.clear();
}
