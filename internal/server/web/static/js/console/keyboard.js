// The keyboard of a display. By default, keys are passed on by position, as if the keyboard were plugged into the
// guest. If the user names the guest's layout, each character is translated to the keys that produce it there.
import {element, recall, remember} from './controls.js';
import {chordsFor, layouts} from './layouts.js';
import {loadLibrary} from './server.js';

const {default: KeyEvents} = await loadLibrary('novnc/core/input/keyboard.js');

// Milliseconds after each pasted key event and line. An emulated keyboard buffers only a few keys and drops the rest,
// and a guest is often busy after Enter.
const EVENT_PAUSE = 20, LINE_PAUSE = 600;
const MAX_PASTE = 4096;

/** @typedef {[keysym: number, code: string, down: boolean, numLock?: boolean, capsLock?: boolean]} Key */

export class Keyboard {
  /** Has the focus in place of the picture, so it survives reconnections and brings up a phone's keyboard. */
  input = element('textarea', {
    class: 'console-keys', autocapitalize: 'off', autocomplete: 'off', spellcheck: 'false',
    'aria-label': 'The guest’s keyboard. Control and right bracket leaves it.',
  });
  layout = element('select', {}, new Option('same as mine', ''),
    ...Object.entries(layouts).map(([id, {name}]) => new Option(name, id)));

  #events = new KeyEvents(this.input);
  /** The codes that the guest sees held down, by the code of the user's key. @type {Map<string, string>} */
  #held = new Map();
  #send;

  /** @param {(...key: Key) => void} send */
  constructor(send) {
    this.#send = send;
    if (recall('layout') in layouts) this.layout.value = recall('layout');
    this.layout.onchange = () => remember('layout', this.layout.value);
    this.input.addEventListener('keydown', (event) => {
      if (this.#arrivesAsText(event)) event.stopImmediatePropagation();
    });
    this.input.addEventListener('input', (event) => /** @type {InputEvent} */ (event).isComposing || this.#typeInput());
    this.input.addEventListener('compositionend', () => this.#typeInput());
    this.input.addEventListener('blur', () => { // releases the keys that are down
      this.#events.ungrab();
      if (this.#events.onkeyevent === this.#forward) this.#events.grab();
    });
    this.#events.onkeyevent = this.#forward;
    this.#events.grab();
  }

  /** Presses keys together and releases them. @param {string[]} chord */
  press(chord) {
    for (const code of chord) this.#send(0, code, true);
    for (const code of [...chord].reverse()) this.#send(0, code, false);
  }

  /**
   * Types a text, or nothing if the layout lacks one of its characters.
   * @param {string} text @param {AbortSignal} signal
   */
  async paste(text, signal) {
    const layout = this.layout.value || 'us', characters = [...text.normalize()];
    if (characters.length > MAX_PASTE) {
      throw new Error(
        `Nothing was typed: a display takes ${MAX_PASTE} characters at a time. The serial console takes more.`);
    }
    const missing = characters.find((c) => chordsFor(c, layout).length === 0);
    if (missing) {
      throw new Error(
        `Nothing was typed: ${layouts[layout].name} has no key for “${missing}”. Choose the guest’s layout below.`);
    }
    for (const chord of characters.flatMap((c) => chordsFor(c, layout))) {
      signal.throwIfAborted();
      this.press(chord);
      await new Promise((done) => setTimeout(done, chord[0] === 'Enter' ? LINE_PAUSE : 2 * chord.length * EVENT_PAUSE));
    }
  }

  close() {
    this.#events.ungrab();
    this.#events.onkeyevent = () => {};
  }

  /** Reports whether to wait for the text that a key produces. @param {KeyboardEvent} event */
  #arrivesAsText(event) {
    if (event.key === 'Unidentified' || event.isComposing) return true; // a phone's keyboard
    const alt = event.altKey && !navigator.platform.startsWith('Mac'); // Option produces characters
    const shortcut = (event.ctrlKey || event.metaKey || alt) && !event.getModifierState('AltGraph');
    return this.layout.value !== '' && !shortcut &&
      (event.key.length === 1 || ['Dead', 'CapsLock'].includes(event.key));
  }

  /** @type {(...key: Key) => void} */
  #forward = (keysym, code, down, numLock, capsLock) => {
    const layout = this.layout.value, letter = keysym < 0x80 ? String.fromCharCode(keysym).toLowerCase() : '';
    const sent = this.#held.get(code) ?? (layout && /[a-z]/.test(letter) ? chordsFor(letter, layout)[0][0] : code);
    if (down) this.#held.set(code, sent);
    else this.#held.delete(code);
    this.#send(keysym, sent, down, numLock, layout ? false : capsLock);
  };

  /** Types the text in the field, without the modifiers that the user needed for it. */
  #typeInput() {
    const modifiers = [...this.#held.values()].filter((code) => /^(Shift|Alt|Control)/.test(code));
    for (const code of modifiers) this.#send(0, code, false);
    for (const character of this.input.value) {
      for (const chord of chordsFor(character, this.layout.value || 'us')) this.press(chord);
    }
    for (const code of modifiers) this.#send(0, code, true);
    this.input.value = '';
  }
}
