// The plan that would follow from a small change of the spec, with the patch. The page never changes the spec itself.

import { post } from './api.js';
import { h } from './dom.js';
import { consequences, planPresenter } from './plan.js';
import { Query } from './request.js';
import { redraw, store } from './store.js';
import { hclBlock, patchBlock } from './syntax.js';
import { answer, button, focus, problemNotice, skeleton } from './widgets.js';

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
  let copied = '';
  /** @type {Query<wire.WhatIf>} */
  const query = new Query(() => post('whatif', question));
  const present = planPresenter();

  /** @param {string} text */
  async function copy(text) {
    try {
      await navigator.clipboard.writeText(text);
      copied = 'Copied.';
    } catch {
      copied = 'The browser doesn’t allow that. Download it instead.';
    }
    redraw();
  }

  /** @param {wire.WhatIf} result */
  function instructions({ patch, command, edits }) {
    if (!patch) return edits.map((edit) => [h('p', edit.instruction), hclBlock(edit.text)]);
    return [
      patchBlock(patch),
      h('div.fields', button('Copy the patch', () => copy(patch)), button('Download', () => download(patch)),
        h('span.meta', { role: 'status' }, copied)),
      h('p.meta', 'In the spec’s folder: ', h('code', `${command} ${patchFile}`)),
    ];
  }

  /** @param {wire.WhatIf} result */
  const show = (result) => h('div.halves',
    result.plan && h('div', h('p', result.certainty === 'estimate' && 'An estimate. ', consequences(result.plan)),
      present(result.plan)),
    h('div.stack',
      h('h3', 'To do it', Boolean(result.patch || result.edits.length) && ', change the files'), instructions(result),
      result.notes.map((note) => h('p.meta', note))));

  /**
   * @param {string} title @param {{address: string, mode?: string, count?: number, state?: string}} change
   * @param {string | (() => void)} back an address, or what closes the panel @param {import('./dom.js').Child} [intro]
   */
  return (title, change, back, intro) => {
    question = change;
    if (query.once(change, store.summary.revision).loading) copied = '';
    return h('section.panel', { 'aria-label': title },
      h('header', h('h2', title), typeof back === 'string' ? h('a.button.quiet', { href: back }, 'Close') :
        button('Close', back, { class: 'quiet', mount: focus })),
      intro,
      query.loading ? skeleton() : problemNotice(query.problem) ?? answer(query, show));
  };
}
