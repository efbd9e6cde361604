import js from '@eslint/js';
import globals from 'globals';

const markup = ['innerHTML', 'outerHTML', 'insertAdjacentHTML'].map((property) => ({
  property,
  message: 'Text from users must stay text: use textContent.',
}));

export default [
  { ignores: ['static/third_party/'] },
  js.configs.recommended,
  {
    languageOptions: { globals: globals.browser },
    rules: { eqeqeq: ['error', 'smart'], 'no-var': 'error', 'prefer-const': 'error' },
  },
  {
    files: ['static/**'],
    rules: { 'no-eval': 'error', 'no-new-func': 'error', 'no-restricted-properties': ['error', ...markup] },
  },
  { ignores: ['static/**'], languageOptions: { globals: globals.node } },
];
