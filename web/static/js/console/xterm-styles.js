// xterm.js writes <style> elements and style attributes, which the Content-Security-Policy forbids. The policy allows
// the same rules through the CSSOM, so the terminal gets elements that take that way.

/**
 * Opens a terminal in parent, and returns a function that removes its stylesheets.
 * @param {any} terminal
 * @param {HTMLElement} parent
 */
export function openWithoutInlineStyles(terminal, parent) {
  /** @type {CSSStyleSheet[]} */
  const sheets = [];
  const create = document.createElement.bind(document);
  /** @param {string} tag */
  const createElement = (tag) => {
    if (tag === 'span') return Object.assign(create(tag), {setAttribute});
    if (tag !== 'style') return create(tag);
    const sheet = new CSSStyleSheet();
    sheets.push(sheet);
    document.adoptedStyleSheets = [...document.adoptedStyleSheets, sheet];
    return Object.defineProperty(create('template'), 'textContent', {set(rules) { sheet.replaceSync(rules); }});
  };
  terminal.options.documentOverride = new Proxy(document, {
    get(target, name) {
      const value = name === 'createElement' ? createElement : Reflect.get(target, name);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
  // The scroll bar ignores documentOverride, but it creates its <style> during this call.
  Object.assign(document, {createElement});
  try {
    terminal.open(parent);
  } finally {
    Reflect.deleteProperty(document, 'createElement');
  }
  return () => { document.adoptedStyleSheets = document.adoptedStyleSheets.filter((s) => !sheets.includes(s)); };
}

/** @this {HTMLElement} @param {string} name @param {string} value */
function setAttribute(name, value) {
  if (name === 'style') this.style.cssText = value;
  else Element.prototype.setAttribute.call(this, name, value);
}
