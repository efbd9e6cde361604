// Requests to the server. Addresses are relative to this module, so they work under a reverse proxy's sub-path.

/**
 * @typedef {object} Info the answer of GET /v1/console
 * @property {string} host
 * @property {{kind: string, viewers: string[], connected?: boolean, error?: string}[]} consoles
 */

/** @param {string} path @param {Record<string, string>} [query] */
export function locate(path, query) {
  const url = new URL('../../' + path, import.meta.url);
  url.search = String(new URLSearchParams(query));
  return url.href;
}

export const ACCESS_ENDED = 'Your access has ended. Log in again, or ask for a new link.';

/** An answer of the server that asking again won't change. */
export class Refusal extends Error {}

/** @param {string} url @param {RequestInit} [options] */
export async function request(url, options) {
  const response = await fetch(url, {cache: 'no-store', signal: AbortSignal.timeout(20_000), ...options})
    .catch(() => { throw new Error('The server doesn’t answer.'); });
  if (response.ok) return response.json();
  if (response.status === 401 && !options?.method) {
    throw new Refusal(ACCESS_ENDED, {cause: response.status});
  }
  const problem = await response.json().catch(() => ({}));
  const text = [problem.title ?? `The server answers ${response.status}.`, ...problem.details ?? []].join('\n');
  const refused = response.status < 500 && response.status !== 429;
  throw refused ? new Refusal(text, {cause: response.status}) : new Error(text);
}

/** Imports a module of a library. The type checker doesn't follow. @param {string} path @returns {Promise<any>} */
export const loadLibrary = (path) => import(locate('vendor/' + path));

/** Adds a stylesheet, once. @param {string} path */
export async function loadStyles(path) {
  const href = locate(path);
  if ([...document.styleSheets].some((sheet) => sheet.href === href)) return;
  await new Promise((done) => {
    const link = Object.assign(document.createElement('link'), {rel: 'stylesheet', href, onload: done, onerror: done});
    document.head.append(link);
  });
}

/** @param {unknown} error */
export const messageOf = (error) => error instanceof Error ? error.message : String(error);
