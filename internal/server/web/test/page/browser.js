// Chromium, and the checks that hold for every view.

import assert from 'node:assert/strict';
import { join } from 'node:path';

import axe from 'axe-core';
import { chromium } from 'playwright-core';

import { patience } from './server.js';

const wide = { width: 1280, height: 800 };
const narrow = { landscape: { width: 740, height: 360 }, upright: { width: 360, height: 740 } };

/** Starts a browser that is closed when test t ends, and that reaches no host but that of the URL. */
export async function launch(t, url = 'http://127.0.0.1') {
  const args = [`--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE ${new URL(url).hostname}`, '--disable-gpu'];
  const browser = await chromium.launch({ executablePath: process.env.HEADLESS_SHELL, args });
  t.after(() => browser.close());
  return browser;
}

/** A person with a browser profile of their own. */
export class User {
  /** Exceptions, errors in the browser's console, and violations of the Content-Security-Policy. */
  #errors = [];

  static async open(browser, server, options = {}) {
    const user = new User();
    const page = user.page = await browser.newPage({ baseURL: server.url, viewport: wide, ...options });
    page.setDefaultTimeout(patience);
    page.on('pageerror', (error) => user.#errors.push(error.stack));
    page.on('console', (m) => m.type() === 'error' && user.#errors.push(`${m.text()} ${m.location().url}`));
    await page.addInitScript(() =>
      addEventListener('securitypolicyviolation', (event) => console.error(`violates ${event.violatedDirective}`)));
    return user;
  }

  async logIn(token) {
    await this.page.getByLabel('Token').fill(token.secret);
    await this.press('Log in');
    await this.sees(/^live$/);
    this.hadNoErrors(/401.*v1\//);
  }

  async visit(hash) {
    await this.page.goto(hash);
    await this.#nextFrame();
  }

  #nextFrame() {
    return this.page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
  }

  button(name) {
    return this.page.getByRole('button', { name, exact: true });
  }

  press(name) {
    return this.button(name).click().catch((error) => this.#fail(error.message));
  }

  follow(name) {
    return this.page.getByRole('link', { name, exact: true }).first().click();
  }

  async keys(...keys) {
    for (const key of keys) await this.page.keyboard.press(key);
  }

  sees(text, within = 'body') {
    return this.page.locator(within).getByText(text).filter({ visible: true }).first().waitFor()
      .catch(() => this.#fail(`no ${text} in ${within}`));
  }

  /** Fails with the page's text and errors. */
  async #fail(problem) {
    const shown = (await this.page.innerText('body')).replace(/\n+/g, ' | ').slice(0, 1500);
    assert.fail(`${problem} at ${this.page.url()}: ${shown}\n${[...new Set(this.#errors)].join('\n')}`);
  }

  /** Fails on any error since the last call, except the failed requests that the test has caused. */
  hadNoErrors(caused = /^$/) {
    const isCaused = (error) => error.startsWith('Failed to load resource') && caused.test(error);
    const errors = this.#errors.splice(0).filter((error) => !isCaused(error));
    assert.equal(errors.join('\n'), '');
  }

  /**
   * Checks the current view: axe finds nothing in light and dark, and nothing sticks out on a phone. If SCREENSHOTS
   * names a folder, pictures go there.
   */
  async audit(name) {
    const { page } = this;
    if (name !== 'loading') await page.locator('.skeleton').first().waitFor({ state: 'detached' });
    if (!await page.evaluate(() => 'axe' in window)) await page.evaluate(axe.source);
    const findings = [];
    // The themes differ only in colours.
    for (const [colorScheme, runOnly] of [['dark', ['color-contrast', 'link-in-text-block']], ['light']]) {
      await page.emulateMedia({ colorScheme });
      await this.#photograph(`${name}-${colorScheme}`);
      findings.push(...await page.evaluate(async (options) => (await window.axe.run(options)).violations
        .map(({ id, nodes }) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`),
      { runOnly, resultTypes: ['violations'], preload: false }));
    }
    for (const [shape, size] of Object.entries(narrow)) {
      await page.setViewportSize(size);
      await this.#photograph(`${name}-${shape}`);
      const excess = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
      if (excess > 0) findings.push(`${shape}: ${excess} px too wide`);
    }
    await page.setViewportSize(wide);
    assert.deepEqual(findings, [], `${name}: ${findings.join('\n')}`);
  }

  async #photograph(name) {
    const folder = process.env.SCREENSHOTS;
    if (folder) await this.page.screenshot({ path: join(folder, `${name}.png`), caret: 'initial' });
  }

  /** Returns how many bytes have come over the network for this document, the API's too, but no updates or load. */
  bytesLoaded(path = '') {
    return this.page.evaluate((part) => performance.getEntries()
      .filter(({ name }) => name.includes(part) && !/since=|brief=/.test(name))
      .reduce((sum, e) => sum + (e.transferSize ?? 0), 0), path);
  }
}
