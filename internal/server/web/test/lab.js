// The page and its consoles on real hosts. TestWeb in internal/test/e2e sets them up. Each step builds on those before it.
// With SCREENSHOTS set to a folder, pictures are saved there.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { chromium } from 'playwright-core';
import { Console, novaplan, startProxy } from './lab-tools.js';

const { EXPIRED_LINK, FOLLOWER, HEADLESS_SHELL, LEADER_PID, SCREENSHOTS, SPEC_DIR } = process.env;

// Typed into the serial port: quiets the guest's ticker, and starts a shell with two commands on its screen. The shell
// isn't an interactive one, with which keys were lost right after the screen was cleared.
const prepareGuest = String.raw`killall -STOP ticker; echo 0 >/proc/sys/kernel/ctrl-alt-del
echo 'say() { expr "$@" >/dev/ttyS0; }; paint() { printf "\033[4$1m\033[2J\033[H"; }' >/tmp/rc
setsid sh -c '. /tmp/rc; while printf "# "; read -r line; do eval "$line"; done </dev/tty1 >/dev/tty1 2>&1' &
`;

const browser = await chromium.launch({ executablePath: HEADLESS_SHELL });
const complaints = [];

/** Returns a browser profile, whose uncaught errors and violations of the Content-Security-Policy are collected. */
async function newPerson() {
  const context = await browser.newContext({
    ignoreHTTPSErrors: true, baseURL: FOLLOWER, viewport: { width: 1280, height: 800 }, reducedMotion: 'reduce',
    permissions: ['clipboard-read', 'clipboard-write'],
  });
  context.setDefaultTimeout(120_000);
  context.on('weberror', (error) => complaints.push(error.error().stack || error.error().message));
  context.on('console', (line) => /Content.Security.Policy/.test(line.text()) && complaints.push(line.text()));
  return context;
}

async function openTab(person, url) {
  const tab = new Console(await person.newPage());
  await tab.page.goto(url);
  return tab;
}

async function logIn(person, name, role) {
  const [token] = /np_\S+/.exec(await novaplan('token', 'create', '-name', name, '-role', role));
  const tab = await openTab(person, '/');
  await tab.page.getByLabel('Token').fill(token);
  await tab.page.getByRole('button', { name: 'Log in' }).click();
  return tab;
}

async function findGuest({ page }, name) {
  await page.getByRole('link', { name, exact: true }).first().waitFor();
  await page.getByLabel(/Search instances/i).fill(name);
  await page.getByRole('link', { name: 'desktop', exact: true }).waitFor({ state: 'hidden' });
  await page.keyboard.press('Enter');
  await page.getByRole('heading', { name, level: 1 }).waitFor();
}

const picture = (page, name) => SCREENSHOTS && page.screenshot({ path: `${SCREENSHOTS}/${name}.png` });

const maria = await newPerson();
/** The open consoles: vnc and webSerial of one guest, spice and desktopSerial of the other. */
let vnc, webSerial, spice, desktopSerial;
const displays = () => [[vnc, webSerial], [spice, desktopSerial]];

const steps = {
  async 'the serial console has the past, and answers'() {
    vnc = await logIn(maria, 'maria', 'operator');
    await findGuest(vnc, 'web');
    await vnc.shows('VNC');
    const opened = maria.waitForEvent('page');
    await vnc.press('New window');
    webSerial = new Console(await opened);
    desktopSerial = await openTab(maria, '/#/instance/desktop?console=serial');
    for (const serial of [webSerial, desktopSerial]) {
      await serial.connected('kvm1');
      await serial.paste(prepareGuest);
      await serial.answers();
    }
    await desktopSerial.paste(String.raw`printf '\033[38;2;255;200;100m%s\033[m\n' true$((1+1))colour` + '\n');
    await desktopSerial.page.waitForFunction(() => [...document.querySelectorAll('.xterm-rows span')]
      .some((span) => getComputedStyle(span).color === 'rgb(255, 200, 100)'));
    await desktopSerial.press('Clipboard');
    await picture(desktopSerial.page, 'serial');
    await desktopSerial.isAccessible();
    await desktopSerial.press('Copy output');
    await desktopSerial.shows('in your clipboard');
    assert.match(await desktopSerial.page.evaluate(() => navigator.clipboard.readText()), /novaplan guest, kernel/);
    await desktopSerial.press('Clipboard');
  },

  async 'VNC and SPICE show a picture that follows the keyboard'() {
    await vnc.press('VNC');
    spice = await openTab(maria, '/#/instance/desktop?console=spice');
    for (const [display] of displays()) {
      await display.connected('kvm1');
      await display.paints('red');
      await display.paints('green');
    }
    await picture(spice.page, 'spice');
    await spice.isAccessible();
  },

  async 'pasted text, layouts and Ctrl-Alt-Del reach the guest'() {
    for (const [display, serial] of displays()) {
      await display.paste('say "Aa_|{~}@"\n');
      await serial.shows('Aa_|{~}@');
      // The guest's layout is really the US one, which has Y and Z the other way round.
      await display.panel.getByLabel('Guest’s layout').selectOption('de');
      await display.type('saz laYz\n');
      await serial.shows('laZy');
      await display.panel.getByLabel('Guest’s layout').selectOption('');

      await serial.paste('trap "expr 9000 + 111; exit" INT; echo $$ >/proc/sys/kernel/cad_pid; expr 8000 + 111; ' +
        'while sleep 1; do :; done\n');
      await serial.shows('8111');
      await display.press('Send keys');
      await display.press('Ctrl-Alt-Del');
      await serial.shows('9111');
      await display.press('Send keys');
    }
  },

  async 'full screen, and the keyboard can leave'() {
    await vnc.page.bringToFront();
    await vnc.press('Full screen');
    await vnc.press('Leave full screen');
    await vnc.panel.locator('.console-screen').click();
    await vnc.page.keyboard.press('Control+]');
    assert.equal(await vnc.page.locator(':focus').textContent(), 'Disconnect');
  },

  async 'a drain is planned and approved in the page, and the consoles follow the guests'() {
    const { page } = await openTab(maria, '/#/host/kvm1');
    await page.getByRole('link', { name: 'Plan a drain' }).click();
    await page.getByRole('region', { name: 'If kvm1 is drained' }).getByText('desktop').first().waitFor();
    await page.getByRole('button', { name: 'Copy the patch' }).click();
    await page.getByText('Copied.').waitFor();
    execFileSync('git', ['apply', '--unidiff-zero'], {
      cwd: SPEC_DIR, input: await page.evaluate(() => navigator.clipboard.readText()),
    });
    await page.getByRole('link', { name: 'Review' }).click();
    await page.getByRole('button', { name: /^Approve: .*migrate 2/ }).click();
    for (const guest of ['web', 'desktop']) {
      await page.locator('.operation', { hasText: guest }).getByText('done', { exact: true }).waitFor();
    }
    await page.close();
    for (const [display, serial] of displays()) {
      await Promise.all([display.connected('kvm[23]'), serial.connected('kvm[23]')]);
      await display.paints('red');
      await display.answers(serial);
    }
    const history = await novaplan('history', '-all', '-json');
    assert.equal(history.match(/console opened in a browser \(spice\)/g)?.length, 1, history);
    if (SCREENSHOTS) {
      await vnc.paste('paint 0\nuname -sr; uptime\nip -4 addr show eth0\nfree -m\ndf -h /data\nlsmod | grep virtio\n');
    }
    await picture(vnc.page, 'web-console');
  },

  async 'a link works once, behind a proxy, and its user is told who else is there'() {
    const proxy = await startProxy(FOLLOWER, '/tools/novaplan/');
    const viaProxy = (link) => `${proxy}console.html${new URL(link).hash}`;
    const link = viaProxy(await novaplan('console', '-web', '-spice', 'instance.desktop'));
    const person = await newPerson();
    const guest = await openTab(person, link);
    await guest.shows(/maria.* has this console open/);
    await guest.press('Take over');
    await spice.shows(/link of certificate alice has this console open/);
    await picture(spice.page, 'taken');
    await guest.connected();
    await guest.paints('green');
    await picture(guest.page, 'link');
    await spice.press('Take over');
    await spice.connected();

    await guest.page.goto(viaProxy(await novaplan('console', '-web', '-vnc', 'instance.web')));
    await guest.shows(/maria.* has it open/);
    await vnc.shows(/link of certificate alice has it open/);
    await guest.page.reload();
    await guest.connected();

    const stranger = await newPerson();
    for (const old of [link, viaProxy(EXPIRED_LINK)]) {
      const { page } = await openTab(stranger, old);
      await page.getByText('was used before, or has expired').waitFor();
    }
    await stranger.close();
    await person.close();
  },

  async 'a viewer gets no console and no buttons'() {
    const person = await newPerson();
    const { page, panel } = await logIn(person, 'victor', 'viewer');
    await findGuest({ page }, 'web');
    await page.getByText('UUID').waitFor();
    const reboot = (where) => where.getByRole('button', { name: 'Reboot' }).count();
    assert.deepEqual([await reboot(vnc.page), await reboot(page), await panel.count()], [1, 0, 0]);
    await person.close();
  },

  async 'the consoles outlive the leader'() {
    const redialled = displays().flat().map((tab) => tab.page.waitForEvent('websocket').then(() => tab.connected()));
    process.kill(Number(LEADER_PID), 'SIGKILL');
    await Promise.all(redialled);
    for (const [display, serial] of displays()) {
      await display.answers(serial);
      await serial.paste('killall -CONT ticker\n');
      await serial.answers();
    }
  },
};

/** Prints what each tab shows, to explain a failure. */
async function describeTabs() {
  for (const [i, page] of browser.contexts().flatMap((context) => context.pages()).entries()) {
    console.log(page.url(), JSON.stringify(await page.locator('main').innerText()));
    await picture(page, `failure-${i}`);
  }
}

test('the page on real hosts', async (t) => {
  t.after(() => browser.close());
  for (const [name, step] of Object.entries(steps)) {
    let passed = false;
    await t.test(name, () => step().then(() => { passed = true; }));
    if (passed) continue;
    await describeTabs();
    break;
  }
  assert.deepEqual(complaints, []);
});
