// Sessions in a browser that verifies the servers' certificates. TestBrowserSessions starts the members and the proxy.
import assert from 'node:assert/strict';
import {execSync} from 'node:child_process';
import {mkdirSync, writeFileSync} from 'node:fs';
import {test} from 'node:test';
import {setTimeout as sleep} from 'node:timers/promises';
import {chromium} from 'playwright-core';

const {DIR, MEMBERS, PROXY, CHROMIUM} = process.env;
const members = MEMBERS.split(',');
const env = {PATH: process.env.PATH, TMPDIR: process.env.TMPDIR, HOME: DIR, NOVAPLAN_ADDR: `${DIR}/alpha/sock`};
const run = (command) => execSync(command, {cwd: DIR, env, encoding: 'utf8', stdio: 'pipe'}).trim();

async function eventually(attempt) {
	for (const deadline = Date.now() + 120_000; ; await sleep(200)) {
		try {
			return await attempt();
		} catch (error) {
			if (Date.now() > deadline) throw error;
		}
	}
}

// The profile picks a client certificate without asking, if one is installed.
async function openBrowser(t, profile) {
	const exceptions = {auto_select_certificate: {'https://127.0.0.1:*,*': {setting: {filters: [{}]}}}};
	mkdirSync(`${DIR}/${profile}/Default`, {recursive: true});
	writeFileSync(`${DIR}/${profile}/Default/Preferences`, JSON.stringify({profile: {content_settings: {exceptions}}}));
	const context = await chromium.launchPersistentContext(`${DIR}/${profile}`, {executablePath: CHROMIUM, env});
	t.after(() => context.close());
	context.setDefaultTimeout(90_000);
	return context.pages()[0];
}

const call = (page, method, path, body) => page.evaluate(async ([method, path, body]) => {
	const headers = {'X-Novaplan-Page': '1', 'Content-Type': 'application/json'};
	const response = await fetch(path, {method, headers, body});
	return {...await response.json(), status: response.status};
}, [method, path, JSON.stringify(body)]);

// openLink returns the status of the login that the page makes.
async function openLink(page, link) {
	await page.goto('about:blank');
	const isLogin = (r) => r.request().method() === 'POST' && r.url().endsWith('/v1/session');
	const [response] = await Promise.all([page.waitForResponse(isLogin), page.goto(link)]);
	return response.status();
}

run(`novaplan tls ca browser -domain example.org -network 192.0.2.0/24 &&
	mkdir -p .pki/nssdb && certutil -d .pki/nssdb -N --empty-password &&
	certutil -d .pki/nssdb -A -t C,, -n novaplan -i ca-browser.crt`);

test('a link logs in once, for all members', async (t) => {
	const page = await openBrowser(t, 'link');
	const link = await eventually(() => run('novaplan web'));
	assert.equal(await openLink(page, link), 200);
	assert.equal(await page.evaluate(() => performance.getEntriesByType('navigation')[0].nextHopProtocol), 'h2');
	const [cookie] = await page.context().cookies();
	assert.deepEqual([cookie.httpOnly, cookie.secure, cookie.sameSite], [true, true, 'Strict']);

	await eventually(() => run('novaplan operator raft transfer-leader'));
	for (const member of members) {
		await page.goto(`${member}/healthz`);
		await eventually(async () => assert.equal((await call(page, 'GET', 'v1/session')).role, 'admin'));
	}
	assert.equal((await call(page, 'DELETE', 'v1/session')).status, 200);
	assert.deepEqual(await page.context().cookies(), []);
	assert.equal(await openLink(page, link), 401);

	assert.equal(await openLink(page, `${PROXY}/${new URL(run('novaplan web')).hash}`), 200);
	await eventually(async () => assert.equal((await call(page, 'GET', 'v1/session')).role, 'admin'));
	assert.equal((await page.context().cookies())[0].path, '/ops/v1');
});

test('a client certificate logs in, and other origins cannot use it', async (t) => {
	run(`novaplan tls cert create -client alice -role admin &&
		openssl pkcs12 -export -in client-alice.pem -inkey client-alice-key.pem -out alice.p12 -passout pass:test &&
		pk12util -d .pki/nssdb -i alice.p12 -W test`);
	const page = await openBrowser(t, 'certificate');
	await page.goto(`${members[0]}/healthz`);

	const path = 'v1/tokens/bootstrap';
	await page.evaluate((url) => fetch(url, {method: 'POST', mode: 'no-cors', credentials: 'include'})
		.then(() => {}, () => {}), `${members[1]}/${path}`);
	assert.deepEqual((await call(page, 'GET', 'v1/tokens')).tokens, []);
	assert.equal((await call(page, 'POST', path)).status, 200, 'the same request from the own origin');

	const {name, role, via} = await call(page, 'POST', 'v1/session', {});
	assert.deepEqual([name, role, via], ['alice', 'admin', 'certificate']);
});
