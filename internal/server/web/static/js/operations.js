// What is being done and what was done lately, by request.

import { post } from './api.js';
import { h } from './dom.js';
import { bytes, capitalize, dotted, duration, number } from './format.js';
import { href } from './location.js';
import { Command, get, Query } from './request.js';
import { hostName, mayChange, secondsSince, store } from './store.js';
import { ago, answer, button, Folds, linkTo, problemNotice, progressBar } from './widgets.js';
import {
  describeProgress, otherRequests, recentQuery, requestsUnderWay, subjectOf, transferOf, verbOf, workVersion,
} from './work.js';

/** @import { Request } from './work.js' */

const phases = ['running', 'revoking', 'failed', 'pending', 'done', 'cancelled', 'revoked'];

/** @param {wire.Operation} operation */
function progressCells(operation) {
  const { id, phase, started, ended } = operation;
  const transfer = transferOf(operation);
  if (transfer) {
    const { part, done, total, rate, seconds } = transfer;
    return [
      h('span.gauge', progressBar(part, verbOf(operation)), h('span.num', `${Math.floor(part * 100)} %`)),
      h('span.num.soft', dotted(`${bytes(done)} of ${bytes(total)}`, rate && `${bytes(rate)}/s`,
        seconds && `${duration(seconds)} left`)),
    ];
  }
  const step = phase === 'running' && store.progress.get(id)?.step;
  const seconds = started ? secondsSince(started) - (ended ? secondsSince(ended) : 0) : 0;
  return [
    h('span', { class: phase === 'failed' ? 'bad' : 'soft' },
      phase === 'pending' ? 'waits its turn' : dotted(phase, step)),
    h('span.num.soft', started && `${ended ? 'took' : 'for'} ${duration(seconds)}`),
  ];
}

/** @param {wire.Operation} operation */
export function operationLine(operation) {
  const { id, from, to, error, forced, phase } = operation;
  const remark = dotted(error, forced && 'Its power was cut, because it didn’t shut down in time.',
    phase === 'running' && store.progress.get(id)?.message);
  return h('li.operation', { key: id },
    h('span', capitalize(verbOf(operation)), ' ', h('b', linkTo(subjectOf(operation)))),
    h('span.soft', [...new Set([from, to])].filter(Boolean).map(hostName).join(' → ')),
    progressCells(operation),
    remark && h('p', { class: phase === 'failed' ? 'bad' : 'soft' }, remark));
}

/** @param {Request} request @param {import('./dom.js').Child} [control] */
const requestHeader = (request, control) => h('header',
  h('div', h('h2', h('a', { href: href('operations', request.request) }, request.title)),
    h('p.meta', ago(request.approved), ' · ', dotted(request.by, request.reason.message))),
  h('span', { class: request.failed > 0 && 'bad' },
    request.pending + request.running > 0 && progressBar(request.part, request.title), describeProgress(request)),
  control);

/** @param {string} id of the only request to show; empty for all @returns {import('./app.js').View} */
export function operationsView(id) {
  const folds = new Folds(30);
  const cancel = new Command();
  /** @type {Query<wire.Operations>} */
  const single = new Query(() => get('operations', { request: id, limit: 500 }));

  /** @param {Request} request */
  function card(request) {
    const sorted = request.operations.toSorted((a, b) => phases.indexOf(a.phase) - phases.indexOf(b.phase));
    const stop = () => cancel.run(() => post('cancel', { request: request.request }));
    return h('section.request.open', { key: request.request },
      requestHeader(request, mayChange() && request.pending > 0 && request.request &&
        button('Start no more', stop, { title: 'Running operations finish, and no others start' })),
      h('ul', folds.list(request.request, sorted, operationLine)));
  }

  /** @param {wire.Operations} found */
  function list({ operations, total }) {
    const others = otherRequests({ operations, total });
    return [
      requestsUnderWay(operations).filter(({ request }) => !id || request === id).map(card),
      id ? others.map(card) : others.length > 0 && [
        h('h2.lately', 'Lately'),
        h('ul', folds.list('lately', others, (each) => h('li.request', { key: each.request }, requestHeader(each)))),
      ],
      h('p.none',
        !total && (id ? 'It has no operations, or they ended long ago. ' : 'What is approved appears here. '),
        total > operations.length && `These are ${number(operations.length)} of ${number(total)} operations. `,
        h('a', { href: href('history', '', { q: id }) }, 'The history'), ' says who did what.'),
    ];
  }

  const render = () => h('div.column',
    h('h1', id ? `Request ${id}` : store.summary.work.length ? 'Under way' : 'Nothing is under way'),
    problemNotice(cancel.problem),
    answer(id ? single.follow(workVersion()) : recentQuery(), list));
  return { title: 'Operations', section: 'Operations', render };
}
