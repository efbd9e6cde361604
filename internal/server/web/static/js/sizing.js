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
    const number = { type: 'number', min: 0.001, max: 2 ** 20, step: 'any', required: true };
    return [
      this.select('Size', 'flavor', choices, 'a size of its own'),
      !this.values.flavor && [
        this.input('vCPUs', 'vcpus', { ...number, min: 1, step: 1, max: 4096 }),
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

/**
 * A form with its preview, which is only shown while it answers what the form and the fleet say now.
 * @param {() => wire.WhatIfRequest} request
 */
function previewed(request) {
  const preview = whatIf();
  /** @type {wire.WhatIfRequest | undefined} */
  let asked;
  return {
    fields: (/** @type {Child[]} */ ...fields) =>
      h('form.fields', { onsubmit: submit(() => (asked = request())) }, fields, h('button', 'Show the plan')),
    /** @param {string} title @param {Child} [instead] */
    draw(title, instead) {
      if (!asked) return undefined;
      if (JSON.stringify(asked) !== JSON.stringify(request())) {
        return h('p.notice', { role: 'status' }, 'The form or the guest has changed since. Show the plan again.');
      }
      return instead || preview(title, asked, () => (asked = undefined));
    },
  };
}

/** Returns the function that draws the question. @param {wire.Instance} instance @param {() => void} close */
export function resizeQuestion(instance, close) {
  const { address, flavor } = instance;
  function present() {
    const { vcpus, memory_mib: memory } = store.instances.get(address) ?? instance;
    return { vcpus: `${vcpus}`, memory: `${memory / 1024}`, disk: '' };
  }
  const [form, choices] = [new Form({ ...present(), flavor: flavorName(flavor) ? undefined : '' }), choicesFor(address)];
  const preview = previewed(() => ({ address, size: form.size(present()) }));
  const label = `Resize ${nameOf(address)}`;
  /** @param {wire.Choices} all */
  function fields(all) {
    form.values.flavor ??= all.choices.find((choice) => choice.address === flavor)?.address ?? '';
    return preview.fields(form.sizeFields(all));
  }
  return () => [
    h('section.panel', { key: 'resize', 'aria-label': label, tabindex: -1, mount: focus },
      h('header', h('h2', label), button('Close', close, { class: 'quiet' })),
      answer(choices.follow(store.summary.revision), fields)),
    preview.draw(`If ${nameOf(address)} gets this size`),
  ];
}

/** @returns {import('./app.js').View} */
export function newGuestView() {
  const form = new Form({ pool: '', vcpus: '2', memory: '2', disk: '20' });
  const address = () => `${isTenant() ? `${store.session?.stack}/` : ''}instance.${form.values.name}`;
  const choices = choicesFor('instance.new');
  const preview = previewed(() => {
    const { image, network, keypair, pool } = form.values;
    return { address: address(), size: form.size(), new: { image, network, keypair, pool } };
  });
  /** @param {wire.Choices} all */
  const fields = (all) => preview.fields(
    form.input('Name', 'name', { required: true, pattern: '[a-zA-Z][\\w\\-]*', maxlength: 63, mount: focus,
      title: 'A letter, and then letters, digits, dashes and underscores' }),
    form.select('Image', 'image', all), form.sizeFields(all), form.select('Network', 'network', all, 'none'),
    form.select('SSH key', 'keypair', all, 'none'), form.select('Pool', 'pool', all, 'the default'));
  const render = () => [
    h('div.title', h('h1', 'New VM'), h('p.meta', 'You get its block for your files. The page creates nothing.')),
    h('section.panel', { 'aria-label': 'The new VM' }, answer(choices.follow(store.summary.revision), fields)),
    preview.draw(`If ${nameOf(address())} is added`,
      store.instances.has(address()) && h('p.notice', linkTo(address()), ' exists.')),
  ];
  return { title: 'New VM', section: 'Fleet', render };
}
