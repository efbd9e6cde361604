// Views describe elements with `h`, and `render` changes only what differs, so focus, selection and scrolling stay.
// Strings become text nodes, never markup. Lengths go through the CSSOM, which the Content-Security-Policy allows.

/**
 * @typedef {object} Special
 * @property {string | number} [key] identifies an element among its siblings; by default its position does
 * @property {Record<string, number>} [vars] custom CSS properties
 * @property {(element: HTMLElement) => (() => void) | void} [mount] runs once the element is in the document, and
 *   may return a function that runs when it is removed
 * @typedef {Special & Partial<GlobalEventHandlers> & Record<string, unknown>} Props
 * @typedef {Tag | string | number | false | null | undefined | Children} Child
 * @typedef {{[index: number]: Child, length: number}} Children
 * @typedef {{node: ChildNode, source?: Tag | string, unmount?: (() => void) | void}} Drawn
 */

/** The description of an element. Drawing the same Tag again costs nothing. */
class Tag {
  /** @param {string} name @param {Props} props @param {Child[]} children */
  constructor(name, props, children) {
    this.name = name;
    this.props = props;
    this.children = children;
  }
}

/**
 * Describes an element.
 * @param {string} selector the tag's name, with classes after dots
 * @param {Props | Child} [first] attributes and handlers, or the first child
 * @param {...Child} rest
 */
export function h(selector, first, ...rest) {
  const [name, ...classes] = selector.split('.');
  const hasProps = first?.constructor === Object;
  const props = hasProps ? /** @type {Props} */ (first) : {};
  const className = [...classes, props.class].filter(Boolean).join(' ') || undefined;
  return new Tag(name, { ...props, class: className }, hasProps ? rest : [/** @type {Child} */ (first), ...rest]);
}

/** @type {WeakMap<Node, Map<string, Drawn>>} */
const drawnChildren = new WeakMap();
/** @type {(() => void)[]} */
const mounts = [];

/**
 * Makes the content of `parent` match a description. Nodes that other code has put there are left alone.
 * @param {HTMLElement} parent @param {Child} content
 */
export function render(parent, content) {
  updateChildren(parent, content);
  for (const mount of mounts.splice(0)) mount();
}

/**
 * Keys the children by their position in the nested arrays, so that one that comes or goes doesn't shift the others.
 * @param {Child} child @param {string} position @param {Map<string, Tag | string>} found
 */
function flatten(child, position, found) {
  if (Array.isArray(child)) child.forEach((each, n) => flatten(each, `${position}.${n}`, found));
  else if (child instanceof Tag) found.set(`${child.name} ${child.props.key ?? position}`, child);
  else if (child || child === 0) found.set(position, String(child));
  return found;
}

/** @param {HTMLElement} parent @param {Child} content */
function updateChildren(parent, content) {
  const wanted = flatten(content, '', new Map());
  const drawn = drawnChildren.get(parent) ?? new Map();
  drawnChildren.set(parent, drawn);
  for (const [key, child] of drawn) {
    if (wanted.has(key)) continue;
    unmount(child);
    child.node.remove();
    drawn.delete(key);
  }
  let next = parent.firstChild;
  for (const [key, source] of wanted) {
    const child = drawn.get(key) ?? create(source);
    drawn.set(key, child);
    if (child.source !== source) update(child, source);
    if (child.node === next) next = child.node.nextSibling;
    else parent.insertBefore(child.node, next);
  }
}

/** @param {Tag | string} source @returns {Drawn} */
function create(source) {
  if (typeof source === 'string') return { node: new Text() };
  const space = `http://www.w3.org/${['svg', 'path'].includes(source.name) ? '2000/svg' : '1999/xhtml'}`;
  const node = /** @type {HTMLElement} */ (document.createElementNS(space, source.name));
  /** @type {Drawn} */
  const child = { node };
  const { mount } = source.props;
  if (mount) mounts.push(() => (child.unmount = mount(node)));
  return child;
}

/** @param {Drawn} child */
function unmount(child) {
  if (typeof child.unmount === 'function') child.unmount();
  drawnChildren.get(child.node)?.forEach(unmount);
}

/** These characters would reverse the text that follows them, so that a name could disguise the rest of its line. */
const directionOverrides = /[\u202a-\u202e\u2066-\u2069]/g;

/** @param {Drawn} child @param {Tag | string} source */
function update(child, source) {
  const before = child.source instanceof Tag ? child.source.props : {};
  child.source = source;
  if (typeof source === 'string') {
    child.node.textContent = source.replace(directionOverrides, (c) => `\\u${c.charCodeAt(0).toString(16)}`);
    return;
  }
  const element = /** @type {HTMLElement} */ (child.node);
  updateChildren(element, source.children); // first, because the value of a <select> needs its options
  for (const name in { ...before, ...source.props }) {
    if (name === 'value' || source.props[name] !== before[name]) setProp(element, name, source.props[name]);
  }
}

/** @param {HTMLElement} element @param {string} name @param {unknown} value */
function setProp(element, name, value) {
  if (name === 'key' || name === 'mount') return;
  if (name === 'vars') {
    for (const [variable, n] of Object.entries(value ?? {})) element.style.setProperty(`--${variable}`, String(n));
  } else if (name.startsWith('on') || name === 'value' || name === 'checked') {
    if (Reflect.get(element, name) !== value) Reflect.set(element, name, value ?? null);
  } else if (value == null || value === false) {
    element.removeAttribute(name);
  } else {
    element.setAttribute(name, value === true ? '' : String(value));
  }
}

/**
 * Wraps a function so that it runs again only when one of its arguments is another one.
 * @template {unknown[]} A
 * @template R
 * @param {(...args: A) => R} compute
 * @returns {(...args: A) => R}
 */
export function memo(compute) {
  /** @type {{args: A, result: R} | undefined} */
  let last;
  return (...args) => {
    if (!last || last.args.some((arg, n) => arg !== args[n])) last = { args, result: compute(...args) };
    return last.result;
  };
}
