// Keeps one console connected: through migrations, restarts of the guest and changes of leader.
import {locate, messageOf, Refusal, request} from './server.js';

/**
 * @typedef {object} View shows one kind of console, and outlives its connections
 * @property {(url: string, events: Events) => () => void} connect returns a function that disconnects
 * @property {() => void} focus
 * @property {(text: string, signal: AbortSignal) => Promise<void>} paste
 * @property {Record<string, () => void>} keys sends keys that the browser or the system would intercept, by label
 * @property {HTMLElement} setting the view's own control, for the panel's footer
 * @property {() => string} [copy]
 * @property {() => void} close
 *
 * @typedef {{ready: () => void, closed: (end: {code?: number, reason: string}) => void}} Events
 * @typedef {'idle' | 'connecting' | 'connected' | 'reconnecting' | 'busy' | 'ended'} State
 */

/** The close code for a console that takes one user and has another. */
const IN_USE = 4409;

// Milliseconds.
const FIRST_PAUSE = 250, LONGEST_PAUSE = 3000, RETRY_FOR = 10 * 60_000, CHECK_EVERY = 5000, CONNECT_WITHIN = 60_000;

export class Connection {
  /** @type {State} */
  state = 'connecting';
  reason = '';
  host = '';
  /** The other users of this console. @type {string[]} */
  others = [];

  #view;
  #target;
  #onchange;
  #attempt = new AbortController();
  #timer = 0;
  #pause = FIRST_PAUSE;
  #workedAt = Date.now();

  /**
   * @param {View} view
   * @param {{address: string, kind: string, viewer: string}} target
   * @param {() => void} onchange
   */
  constructor(view, target, onchange) {
    this.#view = view;
    this.#target = target;
    this.#onchange = onchange;
  }

  /** @param {Record<string, string>} [query] applies to the first attempt only */
  open(query) {
    this.#workedAt = Date.now();
    this.#enter('connecting');
    this.#dial(query);
  }

  close() {
    clearTimeout(this.#timer);
    this.#attempt.abort();
    this.#attempt = new AbortController();
  }

  /** @param {Record<string, string>} [query] */
  #dial(query) {
    this.close();
    const {signal} = this.#attempt;
    const url = locate('v1/console/socket', {...this.#target, ...query}).replace(/^http/, 'ws');
    this.#schedule(CONNECT_WITHIN, () => this.#recover({reason: 'The console doesn’t answer.'}));
    signal.onabort = this.#view.connect(url, {
      ready: () => {
        if (signal.aborted || this.state === 'connected') return;
        this.#enter('connected');
        this.#schedule(0, () => this.#check());
      },
      closed: (end) => signal.aborted || this.#recover(end),
    });
  }

  /** Asks who else is connected. This also reveals a socket that leads to a former leader that hangs. */
  async #check() {
    const {signal} = this.#attempt;
    const seen = await this.#describe().catch(() => undefined);
    if (signal.aborted) return;
    if (seen && !seen.connected) return this.#recover({reason: ''});
    this.#onchange();
    this.#schedule(CHECK_EVERY, () => {
      this.#pause = FIRST_PAUSE;
      this.#workedAt = Date.now();
      this.#check();
    });
  }

  /**
   * Finds out why the socket closed and tries again, if that can help. The socket alone doesn't say enough: browsers
   * hide a refused handshake, and a close frame holds only the beginning of a long message.
   * @param {{code?: number, reason: string}} end
   */
  async #recover({code, reason}) {
    this.close();
    if (code === IN_USE) return this.#enter('busy', reason);
    const {signal} = this.#attempt;
    this.#enter('reconnecting', this.reason);
    let final = Date.now() - this.#workedAt > RETRY_FOR && this.#pause === LONGEST_PAUSE;
    try {
      reason = (await this.#describe())?.error || reason;
      if (!reason && code === 1006 && this.#pause === LONGEST_PAUSE) {
        reason = 'The server answers, but not over a WebSocket. A reverse proxy must pass on Upgrade and Host.';
      }
    } catch (error) {
      reason = messageOf(error);
      final ||= error instanceof Refusal;
    }
    if (signal.aborted) return;
    if (final) return this.#enter('ended', reason);
    // The first failures are normal while a guest moves, and their messages would only alarm.
    this.#enter('reconnecting', this.#pause > 2 * FIRST_PAUSE ? reason : '');
    this.#schedule(this.#pause, () => this.#dial());
    this.#pause = Math.min(2 * this.#pause, LONGEST_PAUSE);
  }

  async #describe() {
    /** @type {import('./server.js').Info} */
    const info = await request(locate('v1/console', this.#target));
    const mine = info.consoles.find((c) => c.kind === this.#target.kind);
    this.host = info.host;
    this.others = mine?.viewers ?? [];
    return mine;
  }

  /** @param {number} delay @param {() => unknown} next */
  #schedule(delay, next) {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(next, delay);
  }

  /** @param {State} state */
  #enter(state, reason = '') {
    this.state = state;
    this.reason = reason;
    this.#onchange();
  }
}
