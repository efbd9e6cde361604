// The state of requests that views make: a Query reads, a Command changes something.

import { asProblem, call } from './api.js';
import { redraw, redrawNow, store } from './store.js';

/**
 * Reads from the leader, or from any member while there is none.
 * @param {string} path @param {import('./location.js').Parameters} [query] @param {Record<string, string>} [hints]
 */
export const get = (path, query, hints) =>
  call('GET', path, { query: { ...query, stale: store.connection === 'stale' }, hints });

/** The hint that makes routine events, such as backups, leave room for the others in a history. */
export const fewRoutine = { 'Novaplan-Routine': 'few' };

const retryMs = 5000;

/**
 * An answer that is fetched while a view asks for it, with one request in flight at most.
 * @template T
 */
export class Query {
  /** The latest answer, which stays while the next one is fetched. @type {T | undefined} */
  value;
  /** @type {import('./api.js').Problem | undefined} */
  problem;
  loading = false;
  #key = '';
  #retryAt = Infinity;
  #fetch;

  /** @param {() => Promise<T>} fetch */
  constructor(fetch) {
    this.#fetch = fetch;
  }

  /** Fetches if the inputs have changed, or all of the store has. @param {...unknown} inputs */
  follow(...inputs) {
    return this.once(store.generation, inputs);
  }

  /** Fetches once for these inputs, and again only after a temporary failure. @param {...unknown} inputs */
  once(...inputs) {
    const key = JSON.stringify(inputs);
    if (!this.loading && (key !== this.#key || (Date.now() > this.#retryAt && store.connection !== 'lost'))) {
      this.#key = key;
      this.#load();
    }
    return this;
  }

  async #load() {
    this.loading = true;
    try {
      this.value = await this.#fetch();
      this.problem = undefined;
    } catch (error) {
      this.problem = asProblem(error);
      if (!this.problem.temporary) this.value = undefined;
    }
    this.#retryAt = this.problem?.temporary ? Date.now() + retryMs : Infinity;
    this.loading = false;
    redraw();
  }
}

/** After an answer, a PacedQuery rests this many times as long as the request took, within these bounds. */
const [restFactor, minRestMs, maxRestMs] = [10, 2000, 60_000];

/**
 * A Query whose answer is costly in a large fleet, so it rests between requests however often its inputs change.
 * @template T
 * @extends {Query<T>}
 */
export class PacedQuery extends Query {
  #restUntil = 0;
  #generation = 0;

  /** @param {() => Promise<T>} fetch */
  constructor(fetch) {
    super(() => {
      const begun = performance.now();
      return fetch().finally(() => {
        const now = performance.now();
        this.#restUntil = now + Math.min(maxRestMs, Math.max(minRestMs, restFactor * (now - begun)));
      });
    });
  }

  /** @param {...unknown} inputs */
  follow(...inputs) {
    if (performance.now() < this.#restUntil && this.#generation === store.generation) return this;
    this.#generation = store.generation;
    return super.follow(...inputs);
  }
}

/** A request that a button sends. It isn't sent twice at once, and never repeated unasked. */
export class Command {
  busy = false;
  /** @type {import('./api.js').Problem | undefined} */
  problem;

  /** @param {() => Promise<unknown>} send */
  async run(send) {
    if (this.busy) return;
    this.busy = true;
    this.problem = undefined;
    redrawNow();
    this.problem = await send().then(() => undefined, asProblem);
    this.busy = false;
    redraw();
  }
}
