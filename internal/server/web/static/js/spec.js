// The revisions of the spec: the text of each, its difference from another, and the plan of a rollback to it.

import { h, memo } from './dom.js';
import { firstSteps } from './fleet.js';
import { commit, dotted, number, stackLabel } from './format.js';
import { href, remember } from './location.js';
import { effect } from './plan.js';
import { irreversible, showApplied } from './plans.js';
import { Proposal } from './proposal.js';
import { get, Query } from './request.js';
import { store } from './store.js';
import { hclBlock, patchBlock } from './syntax.js';
import { ago, answer, bind, emptyPage, Folds, notice, searchField, submit } from './widgets.js';

/** @import { Child } from './dom.js' */
/** @import { View } from './app.js' */

const pageLines = 1000;
/** @type {Query<{revisions: wire.Revision[]}>} */
const kept = new Query(() => get('revisions'));
const revisionFolds = new Folds(12);

/**
 * @param {wire.Revision[]} revisions @param {wire.Revision | undefined} current
 * @param {string} kind of the view to link to
 */
const revisionList = (revisions, current, kind) => h('nav.revisions', { 'aria-label': 'Revisions' },
  h('h2', 'Revisions'),
  h('ul', revisionFolds.list('', revisions.toReversed(), (each) => h('li', { key: each.number, stackLabel },
    h('a', { href: href(kind, each.number), 'aria-current': each === current && 'true' },
      h('b', `Revision ${each.number}`), each.in_force && ' · applied',
      h('div', dotted(stackLabel(each.stack), each.message)),
      h('small', ago(each.at), each.by && ` · ${each.by}`))))));

/**
 * Draws what the three views of a revision share.
 * @param {'spec' | 'history' | 'rollback'} kind
 * @param {string} name the revision's number; empty for the applied one
 * @param {(revision: wire.Revision, all: wire.Revision[]) => Child} content
 */
function revisionPage(kind, name, content) {
  const { revision: inForce, folder } = store.summary;
  const refusal = folder?.problem &&
    notice('bad', `${folder.path} is refused, and changes nothing`, [folder.problem, ...folder.detail ?? []]);
  if (!inForce) return [refusal, firstSteps()];
  return [refusal, answer(kept.follow(inForce), ({ revisions }) => {
    const shown = name ? revisions.find((each) => each.number === Number(name)) : revisions.at(-1);
    if (!shown) return emptyPage(`No revision ${name}`, h('a.button', { href: '#/spec' }, 'See those that are kept'));
    const tab = (/** @type {string} */ to, /** @type {string} */ label) =>
      h('a', { href: href(to, shown.number), 'aria-current': to === kind && 'page' }, label);
    return h('div.split.spec',
      h('div',
        h('div.title', h('h1', `Revision ${shown.number}`), shown.in_force && h('span.tag', 'applied')),
        h('p.meta', ago(shown.at), ' · ',
          dotted(stackLabel(shown.stack), shown.by, commit(shown.commit), shown.provenance?.subject,
            shown.provenance?.author, shown.message, shown.provenance?.over && `over ${shown.provenance.over}`)),
        h('nav.subviews', { 'aria-label': 'This revision' }, tab('spec', 'Text'), tab('history', 'Difference'),
          !shown.in_force && !shown.owner && tab('rollback', 'Plan a rollback')),
        content(shown, revisions)),
      revisionList(revisions, shown, kind === 'spec' ? kind : 'history'));
  })];
}

/** Reports whether a spec can change without a new number: API clients add no revisions. @param {string} name */
const isLive = (name) => (kept.value?.revisions ?? [])
  .some((each) => each.in_force && each.owner === 'api' && (!name || each.number === Number(name)));

/** @param {string} name @param {Record<string, string>} parameters @returns {View} */
export function specView(name, { address = '', pending, offset }) {
  let typed = address;
  /** @type {Query<wire.SpecText>} */
  const query = new Query(() => get('spec', { revision: name, pending, address, offset, limit: pageLines }));
  const coloured = memo(hclBlock);
  const pageLink = (/** @type {number} */ to, /** @type {string} */ label) =>
    h('a.button', { href: href('spec', name, { address, pending, offset: to }) }, label);
  const onsubmit = submit(() => (location.hash = href('spec', name, { address: typed.trim(), pending })));
  const content = () => h('div.stack',
    h('form.fields', { onsubmit },
      searchField('Only this block', { ...bind(typed, (v) => (typed = v)), placeholder: 'One block: instance.web' }),
      h('span.meta', 'As it was evaluated, without secrets.')),
    answer(query.follow(name || store.summary.revision, isLive(name) && store.summary.last_event), ({ text, offset: from, lines, next }) => [
      coloured(text),
      lines > pageLines && h('div.fields',
        h('span.meta', `Lines ${number(from + 1)} to ${number(next ?? lines)} of ${number(lines)}`),
        from > 0 && pageLink(Math.max(0, from - pageLines), 'Previous'), next && pageLink(next, 'Next')),
    ]));
  // The applied spec has the blocks of all stacks, so with several of them it is no single revision.
  const isWhole = () => !name && (kept.value?.revisions ?? []).filter((each) => each.in_force).length > 1;
  const render = () => {
    if (pending) return h('div.column.stack', h('h1', `The spec of plan ${pending}`), content());
    if (!isWhole()) return revisionPage('spec', name, content);
    return answer(kept.follow(store.summary.revision), ({ revisions }) => h('div.split.spec',
      h('div', h('div.title', h('h1', 'All stacks'), h('span.tag', 'applied')), content()),
      revisionList(revisions, undefined, 'spec')));
  };
  return { title: 'Spec', section: 'Spec', render };
}

/** @param {wire.BlockDiff} block */
function blockDifference({ address, change, attributes = [] }) {
  const sign = { added: '+', removed: '-' }[change] ?? ' ';
  const line = (/** @type {string} */ mark, /** @type {string} */ name, /** @type {string} */ value) =>
    (value ? `${mark}   ${name} = ${value.replaceAll('\n', '\\n')}\n` : '');
  const body = attributes.map((a) => line('-', a.name, a.old) + line('+', a.name, a.new)).join('');
  return h('li', patchBlock(body ? `${sign} ${address} {\n${body}${sign} }` : `${sign} ${address}`));
}

/** @param {string} name @param {Record<string, string>} parameters @returns {View} */
export function differenceView(name, parameters) {
  let from = Number(parameters.from);
  /** @type {Query<{blocks: wire.BlockDiff[] | null}>} */
  const query = new Query(() => get(`revisions/${from}/diff/${Number(name)}`));
  const folds = new Folds(100);
  const choose = (/** @type {string} */ value) => {
    from = Number(value);
    remember({ from });
  };
  const render = () => revisionPage('history', name, (shown, all) => {
    from ||= all.find((each) => each.number === shown.base)?.number ?? 0;
    if (!from) return h('p.none', 'No earlier revision is kept to compare it with.');
    return h('div.stack',
      h('div.fields', h('label', 'Compared with', h('select', bind(String(from), choose),
        all.filter((r) => r !== shown && (r.stack === shown.stack || r.number === from))
          .map((r) => h('option', { value: String(r.number) }, `revision ${r.number}`))))),
      answer(query.follow(from), ({ blocks }) => (blocks?.length
        ? h('ul.difference', folds.list('', blocks, blockDifference))
        : h('p.none', 'They say the same.'))));
  });
  return { title: `Revision ${name}`, section: 'Spec', render };
}

/** @param {string} name @returns {View} */
export function rollbackView(name) {
  const proposal = new Proposal({ from: { revision: Number(name) } });
  const render = () => revisionPage('rollback', name || '0', () => [
    notice('', 'A rollback doesn’t change the files.',
      ['Put them back too: the next apply of the folder would undo the rollback.']),
    proposal.render(),
    irreversible(proposal.plan),
    proposal.decision(proposal.plan &&
      proposal.button(`Roll back: ${effect(proposal.plan)}`, `rollback to revision ${name}`, showApplied)),
  ]);
  return { title: `Rollback to revision ${name}`, section: 'Spec', render };
}
