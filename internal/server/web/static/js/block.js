// The instances of one block, and what another count would do.

import { h } from './dom.js';
import { blockOf, count, instanceAddress, number } from './format.js';
import { instanceTable } from './instances.js';
import { href, remember } from './location.js';
import { whatIf } from './whatif.js';
import { bind, submit } from './widgets.js';

/** @param {string} name @param {Record<string, string>} parameters @returns {import('./app.js').View} */
export function blockView(name, parameters) {
  const address = instanceAddress(name);
  const table = instanceTable((instance) => blockOf(instance.address) === address);
  const inSpec = () => table.rows().filter((instance) => instance.wanted !== 'absent').length;
  const preview = whatIf();
  let asked = /^\d+$/.test(parameters.count) ? Number(parameters.count) : undefined;
  let typed = String(asked ?? inSpec());
  const onsubmit = submit(() => {
    asked = Number(typed);
    remember({ count: asked });
  });
  const render = () => [
    h('div.title', h('h1', name),
      h('p.meta', count(inSpec(), 'instance'), ' · ', h('a', { href: href('spec', '', { address }) }, 'its spec')),
      h('span.push'),
      h('form.fields', { onsubmit },
        h('label', 'Count',
          h('input', { ...bind(typed, (v) => (typed = v)), type: 'number', min: 0, required: true })),
        h('button', 'Show the plan'))),
    asked === inSpec() && h('p.notice', `The applied spec has ${number(asked)}.`),
    asked !== undefined && asked !== inSpec() &&
      preview(`${number(asked)} instead of ${number(inSpec())}`, { address, count: asked }, href('block', name)),
    table.render(),
  ];
  return { title: name, section: 'Fleet', render, onKey: table.onKey };
}
