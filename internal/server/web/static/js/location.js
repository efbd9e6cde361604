// The addresses of views: `#/KIND/NAME?PARAMETERS`. They are fragments, so one file serves them all, under any path.

/** @typedef {Record<string, string | number | boolean | undefined>} Parameters */

/** Encodes the parameters that have a value, with the question mark. @param {Parameters} [parameters] */
export function queryString(parameters = {}) {
  const set = Object.entries(parameters).filter(([, value]) => value || value === 0);
  return set.length ? `?${new URLSearchParams(set.map(([name, value]) => [name, String(value)]))}` : '';
}

/** @param {string} kind @param {string | number} [name] @param {Parameters} [parameters] */
export const href = (kind, name, parameters) =>
  `#/${kind}${name ? `/${encodeURIComponent(name)}` : ''}${queryString(parameters)}`;

/** Parses the current address. */
export function here() {
  const [, kind = '', encoded = '', query = ''] = /^#\/([^/?]*)\/?([^?]*)(.*)/.exec(location.hash) ?? [];
  const parameters = Object.fromEntries(new URLSearchParams(query));
  try {
    return { kind, name: decodeURIComponent(encoded), parameters };
  } catch {
    return { kind, name: encoded, parameters }; // a link that was cut off within an escape
  }
}

/** Records a view's own state in its address, without a step for the Back button. @param {Parameters} changes */
export function remember(changes) {
  const { kind, name, parameters } = here();
  history.replaceState(history.state, '', href(kind, name, { ...parameters, ...changes }));
}
