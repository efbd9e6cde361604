// An instance's consoles with their toolbar. Begin at mountConsole. A library is loaded when its console is opened.
import {Connection} from './connection.js';
import {button, element, recall, remember, setText} from './controls.js';
import {ACCESS_ENDED, loadStyles, locate, messageOf, request} from './server.js';
import {Tools} from './tools.js';

await loadStyles('console.css');

/**
 * @typedef {import('./connection.js').View} View
 * @typedef {object} Options
 * @property {string} address of the instance
 * @property {string} [kind] the console to begin with; by default, the one that the user chose last
 * @property {boolean} [connect] connect at once
 * @property {boolean} [standalone] the panel has its own window, and offers only the given kind
 */

/** @type {Record<string, {label: string, load: () => Promise<{default: new (parent: HTMLElement) => View}>}>} */
const kinds = {
  serial: {label: 'Serial', load: () => import('./serial.js')},
  vnc: {label: 'VNC', load: () => import('./vnc.js')},
  spice: {label: 'SPICE', load: () => import('./spice.js')},
};

/**
 * Shows the panel in parent until close is called.
 * @param {HTMLElement} parent
 * @param {Options} options
 * @returns {{close: () => void}}
 */
export const mountConsole = (parent, options) => new Panel(parent, options);

class Panel {
  #kinds = element('div', {role: 'group', 'aria-label': 'Kind of console'});
  #fullScreen = button('Full screen', () => this.#toggleFullScreen());
  #popOut = button('New window', () => this.#moveToWindow());
  #disconnect = button('Disconnect', () => this.#leave());
  #screen = element('div', {class: 'console-view'});
  #notice = element('p', {role: 'status'});
  #connect = button('Connect', () => this.#start(), {class: 'console-primary'});
  #takeOver = button('Take over', () => this.#start({force: 'true'}));
  #stage = element('div', {class: 'console-stage'}, this.#screen,
    element('div', {class: 'console-notice'}, this.#notice, element('div', {}, this.#connect, ' ', this.#takeOver)));
  #status = element('span');
  #others = element('span', {class: 'console-others'});
  #hint = element('span', {class: 'console-hint'}, 'Ctrl-] frees the keyboard');
  #root = element('div', {class: 'console-panel'},
    element('div', {class: 'console-bar'}, this.#kinds, this.#popOut, this.#fullScreen, this.#disconnect),
    this.#stage,
    element('div', {class: 'console-bar console-foot'},
      element('p', {role: 'status'}, this.#status, ' ', this.#others), this.#hint));

  /** Lets the server recognise this panel's connections as one visit. */
  #viewer = crypto.getRandomValues(new Uint32Array(2)).join('-');
  /** @type {import('./server.js').Info['consoles']} */
  #consoles = [];
  /** @type {{view: View, tools: Tools, connection: Connection} | undefined} */
  #open;
  /** Identifies the call of #start that is still loading. @type {object | undefined} */
  #starting;
  #failure = '';
  #options;
  #kind;

  /** @param {HTMLElement} parent @param {Options} options */
  constructor(parent, options) {
    this.#options = options;
    this.#kind = options.kind ?? recall('kind');
    this.#popOut.hidden = Boolean(options.standalone);
    this.#fullScreen.hidden = !document.fullscreenEnabled;
    this.#root.onfullscreenchange = () => this.#draw();
    this.#screen.addEventListener('keydown', (event) => this.#freeKeyboard(event), true);
    this.#screen.addEventListener('keydown', (event) => event.stopPropagation()); // not the page's shortcuts
    parent.append(this.#root);
    this.#draw();
    if (options.connect) this.#start();
    else this.#list().catch((error) => { this.#failure = messageOf(error); }).then(() => this.#draw());
  }

  close() {
    this.#stop();
    this.#root.remove();
  }

  /** Asks which consoles the instance has. */
  async #list() {
    const {address, standalone} = this.#options;
    const query = {address, viewer: this.#viewer, ...standalone && {kind: this.#kind}};
    this.#consoles = (await request(locate('v1/console', query))).consoles;
    const offered = this.#consoles.map((c) => c.kind);
    if (!offered.includes(this.#kind)) this.#kind = offered[0];
    this.#kinds.replaceChildren(
      ...offered.map((kind) => button(kinds[kind].label, () => this.#choose(kind), {value: kind})));
  }

  /** @param {string} kind */
  #choose(kind) {
    if (kind === this.#kind && this.#open) return this.#open.view.focus();
    this.#stop();
    this.#kind = kind;
    remember('kind', kind);
    this.#start();
  }

  /** @param {Record<string, string>} [query] */
  async #start(query) {
    const mine = this.#starting = {};
    this.#failure = '';
    this.#draw();
    try {
      if (this.#consoles.length === 0) await this.#list();
      const {default: View} = await kinds[this.#kind].load();
      if (this.#starting !== mine) return;
      this.#open ??= this.#equip(new View(this.#screen));
      this.#open.connection.open(query);
      this.#open.view.focus();
    } catch (error) {
      if (this.#starting !== mine) return;
      this.#failure = messageOf(error);
    }
    this.#starting = undefined;
    this.#draw();
  }

  /** @param {View} view */
  #equip(view) {
    const tools = new Tools(view);
    this.#kinds.after(...tools.buttons);
    this.#stage.before(...tools.rows);
    this.#hint.after(view.setting);
    const target = {address: this.#options.address, kind: this.#kind, viewer: this.#viewer};
    return {view, tools, connection: new Connection(view, target, () => this.#draw())};
  }

  #stop() {
    this.#starting = undefined;
    if (!this.#open) return;
    const {view, tools, connection} = this.#open;
    this.#open = undefined;
    tools.setConnected(false);
    connection.close();
    view.close();
    for (const part of [...tools.buttons, ...tools.rows, view.setting, ...this.#screen.children]) part.remove();
    for (const listed of this.#consoles) listed.viewers = []; // out of date by now
  }

  #leave() {
    this.#stop();
    this.#draw();
    this.#connect.focus();
  }

  #draw() {
    const connection = this.#open?.connection, reason = connection?.reason ?? '';
    const state = connection?.state ?? (this.#starting ? 'connecting' : 'idle');
    const others = connection?.others ?? this.#consoles.find((c) => c.kind === this.#kind)?.viewers ?? [];
    this.#root.dataset.state = state;
    this.#open?.tools.setConnected(state === 'connected');
    for (const tab of this.#kinds.querySelectorAll('button')) tab.ariaPressed = String(tab.value === this.#kind);
    this.#disconnect.hidden = this.#hint.hidden = state === 'idle';
    this.#connect.hidden = !['idle', 'busy', 'ended'].includes(state) || [reason, this.#failure].includes(ACCESS_ENDED);
    // A serial port can also be held by virsh on the host, which the server knows only as a failure.
    this.#takeOver.hidden = !(state === 'busy' || state === 'reconnecting' && this.#kind === 'serial' && reason);
    setText(this.#connect, state === 'idle' ? 'Connect' : 'Try again');
    setText(this.#fullScreen, document.fullscreenElement ? 'Leave full screen' : 'Full screen');
    setText(this.#notice, {
      idle: this.#failure, connecting: 'Connecting…', connected: '', reconnecting: `Reconnecting… ${reason}`,
      busy: `${reason}. Taking over disconnects them.`, ended: reason || 'The console doesn’t answer.',
    }[state]);
    const connected = connection?.host ? `Connected, on ${connection.host}.` : 'Connected.';
    setText(this.#status, state === 'connected' ? connected : 'Not connected.');
    setText(this.#others, others.length ? `${others.join(', ')} ${others.length > 1 ? 'have' : 'has'} it open.` : '');
  }

  /** A console takes all keys, including Tab, except for the command line's Ctrl-]. @param {KeyboardEvent} event */
  #freeKeyboard(event) {
    if (!event.ctrlKey || event.altKey || event.key !== ']' && event.code !== 'BracketRight') return;
    event.preventDefault();
    event.stopPropagation();
    this.#disconnect.focus();
  }

  async #toggleFullScreen() {
    if (document.fullscreenElement) return document.exitFullscreen();
    await this.#root.requestFullscreen();
    this.#open?.view.focus();
    // Where the browser allows it, keys such as Esc and Ctrl-W now reach the guest.
    Reflect.get(navigator, 'keyboard')?.lock().catch(() => {});
  }

  #moveToWindow() {
    this.#leave();
    const target = new URLSearchParams({address: this.#options.address, kind: this.#kind});
    open(`${locate('console.html')}#${target}`, '_blank', 'noopener,width=1040,height=880');
  }
}
