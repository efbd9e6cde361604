// The serial port, in xterm.js.
import {button, element, recall, remember} from './controls.js';
import {loadLibrary, loadStyles} from './server.js';
import {openWithoutInlineStyles} from './xterm-styles.js';

const [{Terminal}, {FitAddon}] = await Promise.all([
  loadLibrary('xterm/lib/xterm.mjs'), loadLibrary('xterm-fit/lib/addon-fit.mjs'),
  loadStyles('vendor/xterm/css/xterm.css'),
]);

/** How much of the guest's earlier output is fetched. */
const BACK_BYTES = 256 << 10;

/** A port may be silent, so it counts as connected if the server hasn't refused it after these milliseconds. */
const SILENCE = 1000;

export default class SerialView {
  #terminal = new Terminal({
    scrollback: 10_000, fontSize: 13, fontFamily: 'ui-monospace, monospace', minimumContrastRatio: 4.5,
    theme: {background: '#0d1110', foreground: '#cfd8d3'},
  });
  /** @type {WebSocket | undefined} */
  #socket;
  #hasScrollback = false;
  #replaying = false;
  #resizes;
  #removeStyles;

  keys = Object.fromEntries([...'CDZWTN]'].map((key) =>
    ['Ctrl-' + key, () => this.#send(Uint8Array.of(key.charCodeAt(0) & 0x1f))]));
  setting = button('Screen reader', () => this.#setScreenReader(!this.#terminal.options.screenReaderMode));

  /** @param {HTMLElement} parent */
  constructor(parent) {
    const terminal = this.#terminal, fit = new FitAddon();
    terminal.loadAddon(fit);
    const container = parent.appendChild(element('div', {class: 'console-terminal'}));
    this.#removeStyles = openWithoutInlineStyles(terminal, container);
    terminal.textarea.ariaLabel = 'Serial console. Control and right bracket leaves it.';
    terminal.onData((/** @type {string} */ text) => this.#send(new TextEncoder().encode(text)));
    terminal.onBinary((/** @type {string} */ bytes) => this.#send(Uint8Array.from(bytes, (c) => c.charCodeAt(0))));
    terminal.attachCustomKeyEventHandler((/** @type {KeyboardEvent} */ event) => {
      if (event.type !== 'keydown' || !event.ctrlKey || !event.shiftKey || event.key !== 'C') return true;
      event.preventDefault();
      navigator.clipboard?.writeText(terminal.getSelection());
      return false;
    });
    this.#setScreenReader(recall('reader') === 'true');
    this.#resizes = new ResizeObserver(() => fit.fit());
    this.#resizes.observe(parent);
  }

  /** @param {string} url @param {import('./connection.js').Events} events */
  connect(url, {ready, closed}) {
    const socket = this.#socket = new WebSocket(this.#hasScrollback ? url : `${url}&back=${BACK_BYTES}`);
    socket.binaryType = 'arraybuffer';
    socket.onopen = () => setTimeout(ready, SILENCE);
    socket.onclose = closed;
    socket.onmessage = ({data}) => {
      if (!this.#hasScrollback) return this.#replay(new Uint8Array(data));
      this.#terminal.write(new Uint8Array(data));
      ready();
    };
    return () => socket.close();
  }

  focus() { this.#terminal.focus(); }

  /** @param {string} text */
  async paste(text) { this.#terminal.paste(text); }

  /** Returns the selection, or else everything. */
  copy() {
    if (!this.#terminal.hasSelection()) this.#terminal.selectAll();
    return this.#terminal.getSelection().trimEnd();
  }

  close() {
    this.#resizes.disconnect();
    this.#terminal.dispose();
    this.#removeStyles();
  }

  /**
   * Shows earlier output. It may contain queries, such as for the cursor's position, whose answers would now be typed
   * into the guest's shell.
   * @param {Uint8Array} output
   */
  #replay(output) {
    this.#hasScrollback = this.#replaying = true;
    this.#terminal.write(output, () => { this.#replaying = false; });
  }

  /** @param {Uint8Array<ArrayBuffer>} bytes */
  #send(bytes) {
    if (!this.#replaying && this.#socket?.readyState === WebSocket.OPEN) this.#socket.send(bytes);
  }

  /** @param {boolean} on */
  #setScreenReader(on) {
    this.#terminal.options.screenReaderMode = on;
    this.setting.ariaPressed = String(on);
    remember('reader', String(on));
  }
}
