// Syntax colours. The server writes no heredocs, so each line of HCL can be coloured alone.

import { h } from './dom.js';

const token = new RegExp([
  /(?<comment>#.*|\/\/.*)/,
  /(?<string>"(?:[^"\\]|\\.)*"?)/,
  /(?<literal>(?:\d[\d.]*|true|false|null)\b)/,
  /(?<keyword>[a-z_]+(?=(?: "[^"]*")* \{))/,
  /(?<name>[\w-]+(?= *=(?!=)))/,
  /[\w-]+|\s+|[^]/,
].map((part) => part.source).join('|'), 'gu');

/** @param {string} line */
export const highlight = (line) => [...line.matchAll(token)].map(({ 0: text, groups = {} }) => {
  const kind = Object.keys(groups).find((name) => groups[name]);
  return kind ? h(`span.hcl-${kind}`, text) : text;
});

/** @param {string} text */
const linesOf = (text) => text.replace(/\n$/, '').split('\n');

/** @param {string} text */
export const hclBlock = (text) => h('pre.code', linesOf(text).map((line) => h('span', highlight(line), '\n')));

/** Shows a unified diff of HCL. @param {string} text */
export const patchBlock = (text) => h('pre.code', linesOf(text).map((line) => {
  if (/^(--- |\+\+\+ |@@|diff |\\)/.test(line)) return h('span.hcl-comment', line, '\n');
  return h({ '+': 'ins', '-': 'del' }[line.charAt(0)] ?? 'span', line.charAt(0), highlight(line.slice(1)), '\n');
}));
