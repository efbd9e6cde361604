// Small builders for the panel's elements. Strings become text, never markup.

/**
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag
 * @param {Record<string, string>} [attributes]
 * @param {...(Node | string)} children
 */
export function element(tag, attributes = {}, ...children) {
  const made = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  made.append(...children);
  return made;
}

/** @param {string} label @param {() => unknown} onclick @param {Record<string, string>} [attributes] */
export const button = (label, onclick, attributes) =>
  Object.assign(element('button', {type: 'button', ...attributes}, label), {onclick});

/** Changes a text only if it differs, or screen readers would repeat it. @param {Node} node @param {string} text */
export function setText(node, text) {
  if (node.textContent !== text) node.textContent = text;
}

/** Returns a button that shows and hides a row of controls. @param {string} label @param {HTMLElement} row */
export function disclosure(label, row) {
  row.hidden = true;
  const toggle = button(label, () => {
    row.hidden = !row.hidden;
    toggle.ariaExpanded = String(!row.hidden);
    /** @type {HTMLElement} */ (row.querySelector('textarea, button')).focus();
  }, {'aria-expanded': 'false'});
  return toggle;
}

/** Returns a choice that this browser has kept. @param {string} name */
export function recall(name) {
  try {
    return localStorage.getItem('console.' + name) ?? '';
  } catch {
    return ''; // storage is switched off
  }
}

/** @param {string} name @param {string} value */
export function remember(name, value) {
  try {
    localStorage.setItem('console.' + name, value);
  } catch {
    // Without storage, the choice lasts until the panel closes.
  }
}
