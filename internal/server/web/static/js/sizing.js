// A new guest, and another size for one: a form, and the block or the edit with its plan.

import { call } from './api.js';
import { h } from './dom.js';
import { dotted, flavorName, short, size } from './format.js';
import { Query } from './request.js';
import { isTenant, store } from './store.js';
import { whatIf } from './whatif.js';
import { answer, bind, button, focus, linkTo, nameOf, submit } from './widgets.js';

/** @import { Child } from './dom.js' */

/** @param {string} address of an instance of the stack @returns {Query<wire.Choices>} */
const choicesFor = (address) => new Query(() => call('GET', 'whatif/choices', { query: { address } }));

/** @param {wire.Choice} flavor */
const describeFlavor = ({ address, vcpus, memory_mib: memory = 0, disk_mib: disk }) =>
  dotted(flavorName(address), `${vcpus} vCPU`, size(memory), disk && `${size(disk)} disk`);

/** The state of a form. A list that wasn't touched has its first entry. */
class Form {
  /** @param {Record<string, string | undefined>} values */
  constructor(values) {
    this.values = values;
  }

  /** @param {string} label @param {string} name @param {import('./dom.js').Props} props */
  input(label, name, props) {
    return h('label', label, h('input', { ...bind(this.values[name] ?? '', (v) => (this.values[name] = v)), ...props }));
  }

  /** @param {string} label @param {string} kind @param {wire.Choices} all @param {string} [none] the entry for none */
  select(label, kind, { choices }, none) {
    const own = choices.filter((choice) => choice.kind === kind);
    this.values[kind] ??= own[0]?.address ?? '';
    return own.length > 0 && h('label', label, h('select', bind(this.values[kind], (v) => (this.values[kind] = v)),
      own.map((c) => h('option', { value: c.address }, kind === 'flavor' ? describeFlavor(c) : short(c.address))),
      none && h('option', { value: '' }, none)));
  }

  /** @param {wire.Choices} choices */
  sizeFields(choices) {
    const number = { type: 'number', min: 0.001, step: 'any', required: true };
    return [
      this.select('Size', 'flavor', choices, 'a size of its own'),
      !this.values.flavor && [
        this.input('vCPUs', 'vcpus', { ...number, min: 1, step: 1 }),
        this.input('Memory in GiB', 'memory', number),
        this.input('Disk in GiB', 'disk', { ...number, required: false, placeholder: 'as it is' }),
      ],
    ];
  }

  /** Returns the size for a request, without the figures that `before` has too. @param {Form['values']} before */
  size(before = {}) {
    const changed = (/** @type {string} */ name, unit = 1) =>
      (this.values[name] === before[name] ? 0 : Math.round(unit * Number(this.values[name])));
    return this.values.flavor ? { flavor: this.values.flavor } :
      { vcpus: changed('vcpus'), memory_mib: changed('memory', 1024), disk_mib: changed('disk', 1024) };
  }
}

/** @param {() => unknown} ask @param {...Child} fields */
const fieldsOf = (ask, ...fields) => h('form.fields', { onsubmit: submit(ask) }, fields, h('button', 'Show the plan'));

/** Returns the function that draws the question. @param {wire.Instance} instance @param {() => void} close */
export function resizeQuestion({ address, flavor, vcpus, memory_mib: memory }, close) {
  const before = { flavor: flavorName(flavor) ? undefined : '', vcpus: `${vcpus}`, memory: `${memory / 1024}`, disk: '' };
  const [form, choices, preview] = [new Form({ ...before }), choicesFor(address), whatIf()];
  const label = `Resize ${nameOf(address)}`;
  /** @type {wire.WhatIfRequest | undefined} */
  let asked;
  const ask = () => (asked = { address, size: form.size(before) });
  /** @param {wire.Choices} all */
  function fields(all) {
    form.values.flavor ??= all.choices.find((choice) => choice.address === flavor)?.address ?? '';
    return fieldsOf(ask, form.sizeFields(all));
  }
  return () => [
    h('section.panel', { key: 'resize', 'aria-label': label, tabindex: -1, mount: focus },
      h('header', h('h2', label), button('Close', close, { class: 'quiet' })),
      answer(choices.follow(store.summary.revision), fields)),
    asked && preview(`If ${nameOf(address)} gets this size`, asked, () => (asked = undefined)),
  ];
}

/** @returns {import('./app.js').View} */
export function newGuestView() {
  const form = new Form({ pool: '', vcpus: '2', memory: '2', disk: '20' });
  const [choices, preview] = [choicesFor('instance.new'), whatIf()];
  /** @type {wire.WhatIfRequest | undefined} */
  let asked;
  function ask() {
    const { name, image, network, keypair, pool } = form.values;
    const prefix = isTenant() ? `${store.session?.stack}/` : '';
    asked = { address: `${prefix}instance.${name}`, size: form.size(), new: { image, network, keypair, pool } };
  }
  /** @param {wire.Choices} all */
  const fields = (all) => fieldsOf(ask,
    form.input('Name', 'name', { required: true, pattern: '[a-zA-Z][\\w\\-]*', maxlength: 63, mount: focus,
      title: 'A letter, and then letters, digits, dashes and underscores' }),
    form.select('Image', 'image', all), form.sizeFields(all), form.select('Network', 'network', all, 'none'),
    form.select('SSH key', 'keypair', all, 'none'), form.select('Pool', 'pool', all, 'the default'));
  const render = () => [
    h('div.title', h('h1', 'New VM'), h('p.meta', 'You get its block for your files. The page creates nothing.')),
    h('section.panel', { 'aria-label': 'The new VM' }, answer(choices.follow(store.summary.revision), fields)),
    asked && (store.instances.has(asked.address) ? h('p.notice', linkTo(asked.address), ' exists.') :
      preview(`If ${nameOf(asked.address)} is added`, asked, () => (asked = undefined))),
  ];
  return { title: 'New VM', section: 'Fleet', render };
}
