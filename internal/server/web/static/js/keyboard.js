// Keys that work in every view. None of them changes anything.

import { openPalette, sections } from './palette.js';

/** Whether the previous key was "g", which goes to a section by its first letter. */
let going = false;

/** @param {KeyboardEvent} event @param {import('./app.js').View} view */
export function handleKey(event, view) {
  const target = /** @type {Element} */ (event.target);
  const section = going && sections().find(({ name }) => name[0].toLowerCase() === event.key);
  going = false;
  if (target.closest('.console-slot, dialog')) return; // a console takes all keys
  const command = event.ctrlKey || event.metaKey;
  const plain = !command && !event.altKey && !target.closest('input:not([type=checkbox]), select, textarea');
  if ((command && event.key === 'k') || (plain && event.key === '?')) {
    event.preventDefault();
    openPalette();
  } else if (!plain) {
    return;
  } else if (section) {
    location.hash = section.href;
  } else if (event.key === 'g') {
    going = true;
  } else if (event.key === '/') {
    event.preventDefault();
    focusSearch();
  } else {
    view.onKey?.(event.key);
  }
}

function focusSearch() {
  const field = document.querySelector('.search input');
  if (!(field instanceof HTMLInputElement)) return openPalette();
  if (field.getBoundingClientRect().top > innerHeight * 0.6) field.scrollIntoView();
  field.focus();
  field.select();
}
