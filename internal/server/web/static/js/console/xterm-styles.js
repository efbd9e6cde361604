// xterm.js writes <style> elements and style attributes, which the Content-Security-Policy forbids. The policy allows
// the same rules through the CSSOM, so both are redirected there.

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
    if (tag !== 'style') return create(tag);
    const sheet = new CSSStyleSheet();
    sheets.push(sheet);
    document.adoptedStyleSheets = [...document.adoptedStyleSheets, sheet];
    return Object.defineProperty(create('template'), 'textContent', {set(rules) { sheet.replaceSync(rules); }});
  };
  // All <style> elements are created during open. The option documentOverride would reach only some of them.
  Object.assign(document, {createElement});
  try {
    terminal.open(parent);
  } finally {
    Reflect.deleteProperty(document, 'createElement');
  }
  // Attributes carry 24-bit colours and corrected contrast. There is no public way to this method.
  terminal._core._renderService._renderer.value._rowFactory._addStyle =
    (/** @type {HTMLElement} */ cell, /** @type {string} */ rule) => { cell.style.cssText += rule; };
  return () => { document.adoptedStyleSheets = document.adoptedStyleSheets.filter((s) => !sheets.includes(s)); };
}
