// The plan that would follow from a small change of the spec, with the patch. The page never changes the spec itself.

import { copier } from './advice.js';
import { post } from './api.js';
import { attentionLine, planItem } from './attention.js';
import { h } from './dom.js';
import { consequences, planPresenter } from './plan.js';
import { Query } from './request.js';
import { store } from './store.js';
import { hclBlock, patchBlock } from './syntax.js';
import { answer, button, focus, problemNotice, skeleton, withCode } from './widgets.js';

const patchFile = 'novaplan.patch';

/** @param {string} patch */
function download(patch) {
  const href = URL.createObjectURL(new Blob([patch], { type: 'text/x-diff' }));
  Object.assign(document.createElement('a'), { href, download: patchFile }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/** Returns the function that draws the panel. */
export function whatIf() {
  let question = {};
  const [copyButton, copyEdit] = [copier('Copy the patch'), copier('Copy')];
  /** @type {Query<wire.WhatIf>} */
  const query = new Query(() => post('whatif', { ...question, alone: true }));
  const present = planPresenter();
  /** The plans that waited before are about something else. A later one may follow from the patch. */
  const unrelated = new Set(store.summary.waiting.map((plan) => plan.summary));

  /** @param {wire.WhatIf} result */
  function instructions({ patch, command, edits }) {
    if (!patch) {
      return edits.map((edit) => [h('p', edit.instruction), hclBlock(edit.text), h('div.fields', copyEdit(edit.text))]);
    }
    return [
      patchBlock(patch),
      h('div.fields', button('Download', () => download(patch)), copyButton(patch)),
      h('p.meta', 'In the spec’s folder: ', h('code', `${command} ${patchFile}`)),
    ];
  }

  /** @param {wire.WhatIf} result */
  const show = (result) => h('div.halves',
    result.plan && h('div', h('p', result.certainty === 'estimate' && 'An estimate. ', consequences(result.plan)),
      present(result.plan)),
    h('div.stack',
      h('h3', 'To do it', Boolean(result.patch || result.edits.length) && ', change the files'), instructions(result),
      result.notes.map((note) => h('p.meta', withCode(note)))));

  /**
   * @param {string} title @param {wire.WhatIfRequest} change
   * @param {string | (() => void)} back an address, or what closes the panel @param {import('./dom.js').Child} [intro]
   */
  return (title, change, back, intro) => {
    question = change;
    query.once(change, store.summary.revision);
    return h('section.panel', { 'aria-label': title },
      h('header', h('h2', title), typeof back === 'string' ? h('a.button.quiet', { href: back }, 'Close') :
        button('Close', back, { class: 'quiet', mount: focus })),
      intro,
      h('ul.needs',
        store.summary.waiting.filter((plan) => !unrelated.has(plan.summary)).map(planItem).map(attentionLine)),
      query.loading ? skeleton() : problemNotice(query.problem) ?? answer(query, show));
  };
}
