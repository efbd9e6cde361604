// The tools of an open console: special keys and the clipboard. The clipboard is touched only when the user asks.
import {button, disclosure, element} from './controls.js';
import {messageOf} from './server.js';

export class Tools {
  #text = element('textarea', {
    rows: '3', spellcheck: 'false', 'aria-label': 'Text for the guest', placeholder: 'Paste here',
  });
  #note = element('p', {role: 'status'});
  #type = button('Type into the guest', () => this.#typing ? this.#stopTyping() : this.#paste());
  /** @type {AbortController | undefined} */
  #typing;
  #keys;
  #view;

  /** @param {import('./connection.js').View} view */
  constructor(view) {
    this.#view = view;
    this.#keys = Object.entries(view.keys).map(([label, send]) => button(label, () => {
      send();
      view.focus();
    }));
    const keys = element('div', {class: 'console-bar'}, element('span'), ...this.#keys);
    const clipboard = element('div', {class: 'console-bar console-clipboard'}, this.#text, this.#note, this.#type);
    if (view.copy) this.#type.before(button('Copy output', () => this.#copy()));
    this.#hint();
    this.rows = [keys, clipboard];
    this.buttons = [disclosure('Send keys', keys), disclosure('Clipboard', clipboard)];
  }

  /** Typing never resumes after an interruption: a command with a gap is another command. @param {boolean} connected */
  setConnected(connected) {
    for (const control of [...this.#keys, this.#type]) control.disabled = !connected;
    if (!connected) this.#stopTyping();
  }

  #hint() {
    this.#note.textContent = this.#view.copy
      ? 'In the terminal, Ctrl-Shift-C copies and Ctrl-Shift-V pastes.'
      : 'It is typed key by key, for a guest with the US layout unless you choose another below.';
  }

  #stopTyping() { this.#typing?.abort(new Error('Only the beginning of the text was typed.')); }

  async #paste() {
    const label = this.#type.textContent;
    this.#typing = new AbortController();
    this.#type.textContent = 'Stop typing';
    this.#hint();
    try {
      await this.#view.paste(this.#text.value, this.#typing.signal);
      this.#text.value = ''; // it may be a password
      this.#view.focus();
    } catch (error) {
      this.#note.textContent = messageOf(error);
    }
    this.#typing = undefined;
    this.#type.textContent = label;
  }

  async #copy() {
    try {
      await navigator.clipboard.writeText(this.#view.copy?.() ?? '');
      this.#note.textContent = 'The selected output is in your clipboard.';
    } catch {
      this.#note.textContent = 'The browser refuses that. Select the text and copy it with the right mouse button.';
    }
  }
}
