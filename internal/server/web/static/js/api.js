// Requests to the API. URLs are relative, so that the page works under a reverse proxy's sub-path.

import { queryString } from './location.js';

/** A failed request. Its status is 0 if no answer came. */
export class Problem extends Error {
  /** @param {number} status @param {{title?: string, code?: string, details?: string[]}} [body] */
  constructor(status, body = {}) {
    super(body.title ?? `The server doesn’t answer${status ? ` as expected (HTTP ${status})` : ''}.`);
    this.status = status;
    this.code = body.code ?? 'unreachable';
    this.details = body.details ?? [];
  }

  /** Whether the same request may succeed later. */
  get temporary() {
    return this.code === 'unreachable' || this.status === 429 || this.status === 503;
  }
}

/** Returns a caught Problem, and throws anything else again, because that is a bug. @param {unknown} error */
export function asProblem(error) {
  if (error instanceof Problem) return error;
  throw error;
}

/**
 * @param {string} method
 * @param {string} path below /v1/
 * @param {{
 *   query?: import('./location.js').Parameters, body?: object, signal?: AbortSignal, hints?: Record<string, string>,
 * }} [options] hints are headers that make a response smaller
 * @returns {Promise<any>}
 */
export async function call(method, path, { query, body, hints, signal = AbortSignal.timeout(120_000) } = {}) {
  const headers = { ...hints, 'X-Novaplan-Page': '1', ...(body && { 'Content-Type': 'application/json' }) };
  let response, answer;
  try {
    const request = { method, headers, signal, body: JSON.stringify(body) };
    response = await fetch(`v1/${path}${queryString(query)}`, { ...request, cache: 'no-store' });
    answer = JSON.parse((await response.text()) || '{}');
  } catch {
    throw new Problem(response?.status ?? 0);
  }
  if (!response.ok) throw new Problem(response.status, answer);
  return answer;
}

/** @param {string} path @param {object} body */
export const post = (path, body) => call('POST', path, { body });
