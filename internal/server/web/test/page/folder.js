// The page of a folder that has no server. Each step builds on the ones before.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { request } from 'node:http';
import test from 'node:test';
import { promisify } from 'node:util';

import { launch, User } from './browser.js';
import { Server, until } from './server.js';

const fleet = (count, more = '') => `
host "kvm1" { uri = "sim://kvm1" }
host "kvm2" { uri = "sim://kvm2" }
flavor "small" {
  vcpus = 2
  ram   = "1GiB"
  disk  = "1GiB"
}
image "debian" { source = "https://images.example.org/debian-13.qcow2" }
network "lan" { bridge = "br0" }
instance "web" {
  count  = ${count}
  flavor = flavor.small
  image  = image.debian
  nic { network = network.lan }
  ${more}
}
`;

let folder, web, link, base, ann;

const run = async (...args) => (await folder.runWith({}, '-chdir=spec', ...args)).stdout;
const begin = (t, ...args) => folder.begin(t, '-chdir=spec', ...args);
const snapshots = async () => JSON.parse(await run('snapshot', 'list', '-json'));
const isFree = () => until(() => !existsSync(folder.path('spec/.novaplan/sim/sock')));

/** Waits until a command has printed something, and returns the match. */
function printed({ child }, pattern) {
  let text = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (more) => (text += more));
  return until(() => pattern.exec(text)?.[0]);
}

/** Returns the status of a request. Unlike fetch, it can set every header. */
async function statusOf(method, url, headers = {}, body = undefined) {
  const [response] = await once(request(url, { method, headers }).end(body), 'response');
  response.resume();
  return response.statusCode;
}

async function takeSnapshot(name) {
  await ann.press('Take snapshot');
  await ann.page.getByLabel('Name').fill(name);
  await ann.sees(name, '.changes');
  await ann.press('Take snapshot of web-0');
}

const steps = {
  async 'a folder that was never applied gets no record, and its first apply appears'() {
    await ann.sees('Nothing applied yet');
    assert.ok(!existsSync(folder.path('spec/.novaplan')));
    await run('apply', '-auto-approve');
    await ann.sees('2 instances on 2 hosts');
    await ann.sees('Everything matches the last apply');
    await ann.sees('MiB', '.tbody .c-ram');
    await ann.audit('folder');
  },

  async 'only the page of the browser that opened the link gets anything'() {
    const [{ name, value, path }] = await ann.page.context().cookies();
    assert.equal(path, `${new URL(base).pathname}v1`);
    const json = { 'Content-Type': 'application/json', 'X-Novaplan-Page': '1' };
    const own = { ...json, Cookie: `${name}=${value}` };
    const again = JSON.stringify({ link: link.split('/').at(-1) });
    for (const [status, method, url, headers, body] of [
      [200, 'GET', 'v1/overview', { ...own, Host: 'localhost:9' }],
      [200, 'POST', 'v1/plan', own, '{}'],
      [401, 'GET', 'v1/overview'],
      [401, 'POST', 'v1/apply', json, '{}'],
      [401, 'POST', 'v1/session', json, again],
      [404, 'GET', '/v1/overview', own],
      [403, 'GET', 'v1/overview', { ...own, Host: 'other.example.org' }],
      [403, 'POST', 'v1/plan', { ...own, Origin: 'http://127.0.0.1:9' }, '{}'],
      [403, 'GET', 'v1/console/socket', { ...own, Origin: 'http://127.0.0.1:9', Upgrade: 'websocket' }],
      [405, 'POST', 'v1/tokens', own, '{}'],
    ]) {
      assert.equal(await statusOf(method, new URL(url, base), headers, body), status, `${method} ${url}`);
    }
    await assert.rejects(run('web', '-port', new URL(base).port), /Choose another port with -port/);
  },

  async 'every view works'() {
    for (const [view, text] of Object.entries({
      'hosts': 'kvm2', 'pools': 'Promised', 'images': 'debian', 'networks': 'br0', 'trash': 'is empty',
      'backups': '2 guests have no backup', 'capacity': 'One host lost', 'operations': /done$/, 'spec': 'Revision 1',
      'plans': 'No plan waits', 'history': /create/, 'host/kvm1?mode=drain': 'novaplan drain kvm1',
    })) {
      await ann.visit(`#/${view}`);
      await ann.sees(text);
    }
    await ann.sees('kvm1 → kvm2', '.changes');
    await ann.audit('folder-drain');
  },

  async 'a console outlasts an action and an apply'() {
    const opened = ann.page.waitForEvent('websocket');
    await ann.visit('#/instance/web-0?console=serial');
    const socket = await opened;
    await ann.sees(/^Connected/);
    await takeSnapshot('first');
    await ann.sees('first', '.plain');
    await isFree();
    await run('apply', '-auto-approve');
    const checked = await ann.page.waitForResponse(/v1\/console\?/);
    assert.ok((await checked.json()).consoles[0].connected);
    assert.ok(!socket.isClosed());
  },

  async 'a snapshot is deleted after its plan'() {
    await ann.press('Delete snapshot.first');
    await ann.sees('kept in the trash', '.changes');
    await ann.audit('delete-snapshot');
    assert.equal((await snapshots()).length, 1);
    await ann.press('Delete first');
    await ann.button('Delete snapshot.first').waitFor({ state: 'detached' });
    assert.deepEqual(await snapshots(), []);
    await isFree();
  },

  async 'files that aren’t applied can forbid an action'() {
    folder.spec = fleet(2, 'lifecycle { prevent_destroy = true }');
    await ann.press('Rebuild');
    await ann.sees('The files forbid it');
    assert.equal(await ann.button('Rebuild web-0').count(), 0);
    await ann.press('Leave it');
    folder.spec = fleet(2);
  },

  async 'an apply that holds the folder is shown, and actions wait for it'(t) {
    folder.spec = fleet(3);
    const apply = begin(t, 'apply');
    await printed(apply, /Do this\?/);
    await takeSnapshot('second');
    await ann.sees('another command is running here: novaplan apply');
    apply.child.stdin.end('yes\n');
    await apply;
    await ann.visit('#/');
    await ann.sees('3 instances on 2 hosts');
    ann.hadNoErrors(/409.*v1\/apply/);
  },

  async 'the page waits for a command that is slow to open the record'() {
    const record = folder.path('spec/.novaplan/sim');
    const script = 'mv "$1" "$1.away"; sleep 8; mv "$1.away" "$1"';
    await promisify(execFile)('flock', [`${record}/lock`, 'sh', '-c', script, 'sh', `${record}/raft`]);
    await ann.sees(/^live$/);
    await ann.sees('3 instances on 2 hosts');
  },

  async 'a watch carries out the actions'(t) {
    const watch = begin(t, 'watch');
    await until(() => existsSync(folder.path('spec/.novaplan/sim/sock')));
    folder.spec = fleet(4);
    await ann.sees('4 instances on 2 hosts');
    await ann.follow('web-0');
    await takeSnapshot('third');
    await ann.sees('third', '.plain');
    watch.child.kill('SIGINT');
    await watch.catch(() => {});
    await ann.visit('#/');
    await run('destroy', '-target', 'instance.web[3]', '-auto-approve');
    await ann.sees('3 instances on 2 hosts');
  },

  async 'the login ends, and the record has seen none'() {
    await ann.press('Log out');
    await ann.sees('open its new link');
    web.child.kill('SIGINT');
    assert.match((await web).stderr, /until Ctrl-C[^]*no longer served/);
    assert.doesNotMatch(await run('history', '-json'), /login|session/);
    ann.hadNoErrors(/401.*v1\//);
  },
};

test('folder', async (t) => {
  const browser = await launch(t);
  folder = await Server.create(t);
  folder.spec = fleet(2);
  web = begin(t, 'web');
  link = await printed(web, /^http:\/\/127\.0\.0\.1:\S+(?=\n)/m);
  [base] = link.split('#');
  ann = await User.open(browser, { url: base });
  await ann.visit(link);
  for (const [name, step] of Object.entries(steps)) await t.test(name, (t) => step(t).then(() => ann.hadNoErrors()));
});
