// The parts that VNC and SPICE share: the keyboard, and the last picture while there is no connection.
import {element} from './controls.js';
import {Keyboard} from './keyboard.js';

/**
 * @typedef {{sendKey: (...key: import('./keyboard.js').Key) => void, disconnect: () => void}} Client
 * @typedef {(screen: HTMLElement, url: string, events: import('./connection.js').Events) => Client} Dial
 */

const ctrlAlt = ['ControlLeft', 'AltLeft'];
const chords = {
  'Ctrl-Alt-Del': [...ctrlAlt, 'Delete'],
  ...Object.fromEntries(['F1', 'F2', 'F3', 'F7'].map((key) => ['Ctrl-Alt-' + key, [...ctrlAlt, key]])),
  'Alt-Tab': ['AltLeft', 'Tab'],
  'Ctrl-C': ['ControlLeft', 'KeyC'],
  'Ctrl-]': ['ControlLeft', 'BracketRight'],
  Super: ['MetaLeft'],
  Esc: ['Escape'],
  Tab: ['Tab'],
};

export class DisplayView {
  #screen = element('div', {class: 'console-screen', role: 'img', 'aria-label': 'The guest’s screen'});
  #still = element('canvas', {class: 'console-still', hidden: ''});
  #keyboard = new Keyboard((...key) => this.#client?.sendKey(...key));
  /** @type {Client | undefined} */
  #client;
  #dial;

  keys = Object.fromEntries(Object.entries(chords).map(([name, chord]) => [name, () => this.#keyboard.press(chord)]));
  setting = element('label', {}, 'Guest’s layout: ', this.#keyboard.layout);

  /** @param {HTMLElement} parent @param {Dial} dial */
  constructor(parent, dial) {
    this.#dial = dial;
    parent.append(this.#still, this.#screen, this.#keyboard.input);
    this.#screen.addEventListener('mousedown', (event) => event.preventDefault()); // it would take the focus away
    for (const type of ['pointerdown', 'pointerup', 'focusin']) {
      this.#screen.addEventListener(type, () => this.focus(), true);
    }
  }

  /** @param {string} url @param {import('./connection.js').Events} events */
  connect(url, {ready, closed}) {
    const client = this.#client = this.#dial(this.#screen, url, {
      closed,
      ready: () => {
        this.#still.hidden = true;
        ready();
      },
    });
    return () => {
      this.#keepPicture();
      this.#client = undefined;
      client.disconnect();
    };
  }

  focus() { this.#keyboard.input.focus({preventScroll: true}); }

  /** @param {string} text @param {AbortSignal} signal */
  paste(text, signal) { return this.#keyboard.paste(text, signal); }

  close() { this.#keyboard.close(); }

  #keepPicture() {
    const live = this.#screen.querySelector('canvas');
    if (!live?.width || !live.height) return;
    Object.assign(this.#still, {width: live.width, height: live.height, hidden: false});
    this.#still.getContext('2d')?.drawImage(live, 0, 0);
  }
}
