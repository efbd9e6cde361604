// A backup and its restore on real hosts, with a change of leader between them. TestWebBackups in internal/test/e2e sets
// them up.

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'node:test';

import { novaplan } from './lab-tools.js';
import { launch, User } from './page/browser.js';
import { until } from './page/server.js';

const { FOLLOWER, LEADER_PID } = process.env;

/** Downloads a disk, and returns the path of its file. */
async function download(name, ...flags) {
  const file = join(tmpdir(), `${name}.qcow2`);
  await novaplan('download', 'instance.db', file, ...flags);
  return file;
}

/** Compares two disks by content. It fails if qemu-img can't tell. */
function areEqual(...files) {
  const { status, stderr } = spawnSync('qemu-img', ['compare', ...files]);
  assert.ok(status === 0 || status === 1, `qemu-img compare failed: ${stderr}`);
  return status === 0;
}

test('a backup from the page is restored under another leader', async (t) => {
  const browser = await launch(t, FOLLOWER);
  const ann = await User.open(browser, { url: FOLLOWER }, { ignoreHTTPSErrors: true });
  await ann.visit('#/instance/db');
  await ann.logIn(JSON.parse(await novaplan('token', 'create', '-name', 'ann', '-role', 'operator', '-json')));
  const count = async () => JSON.parse(await novaplan('status', '-json')).backups?.length ?? 0;
  const before = await count();
  await ann.press('Back up');
  await ann.press('Back up db');
  await ann.page.locator('.backups li').nth(before).waitFor();
  const { id } = JSON.parse(await novaplan('status', '-json')).backups.toSorted((a, b) => a.at.localeCompare(b.at)).at(-1);
  const backup = await download('backup', '-backup', id);

  // The tab is neither loaded again nor logged in again.
  process.kill(Number(LEADER_PID), 'SIGKILL');
  await until(() => novaplan('history', '-json')); // Only a leader answers that.
  await ann.sees(/^live$/);
  await ann.press('Stop');
  await ann.press('Stop db');
  await ann.sees('stop done', '.timeline');
  assert.ok(!areEqual(backup, await download('later')), 'the guest has written nothing since its backup');

  await ann.press(`Restore ${id}`);
  await ann.sees('Destroys 1 disk');
  await ann.press('Restore db');
  await ann.sees(`from the backup ${id}`, '.timeline');
  assert.ok(areEqual(backup, await download('restored')), 'the restored disk differs from the backup');
  ann.hadNoErrors(/net::ERR|50[23]/);
});
