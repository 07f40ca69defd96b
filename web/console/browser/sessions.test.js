// Sessions: beside another console, after their end, and over HTTPS.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash, randomUUID, X509Certificate } from "node:crypto";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";

import { open } from "./frame.js";

/** @typedef {import("playwright-core").Page} Page */

const dir = await mkdtemp(join(tmpdir(), "kserver-sessions-"));

/**
 * Starts a broker whose console has the users ann and bob.
 * @param {string[]} properties more lines of its configuration file
 * @param {Record<string, string>} settings
 * @param {string[]} flags of Chromium
 */
async function openWithPasswords(properties = [], settings = {}, flags = []) {
	const config = join(dir, randomUUID());
	const users = 'org.apache.kafka.common.security.plain.PlainLoginModule required user_ann="secret" user_bob="secret";';
	await writeFile(config, ["listener.name.sasl_plaintext.plain.sasl.jaas.config=" + users, ...properties].join("\n"));
	const listeners = "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0";
	return open({ config, listeners, "sasl.enabled.mechanisms": "PLAIN", ...settings }, flags);
}

/** @type {Awaited<ReturnType<typeof open>>} */
let site;

before(async () => {
	site = await openWithPasswords();
	await site.kserver("topic", "create", "orders");
});
after(async () => {
	await site.close();
	await rm(dir, { recursive: true });
});

/**
 * @param {Page} page
 * @param {string} name
 */
const press = (page, name) => page.getByRole("button", { name, exact: true }).click();

/**
 * Fills in the login form that a page shows.
 * @param {Page} page
 * @param {string} user
 */
async function logIn(page, user) {
	await page.getByLabel("User").fill(user);
	await page.getByLabel("Password").fill("secret");
	await press(page, "Log in");
	await page.getByRole("button", { name: "Log out" }).waitFor();
}

/** @param {Page} page */
async function logOut(page) {
	await press(page, "Log out");
	await page.getByRole("heading", { name: "Log in" }).waitFor();
}

/**
 * Reloads a page, and returns the users that it names as logged in.
 * @param {Page} page
 */
async function loggedIn(page) {
	await page.reload();
	return page.locator(".who span").allTextContents();
}

test("two consoles on one host keep their sessions", async (t) => {
	const other = await openWithPasswords();
	t.after(() => other.close());
	const first = await other.visit("/users"), second = await other.context.newPage();
	await second.goto(site.url + "/users");
	await logIn(first, "ann");
	await logIn(second, "bob");
	assert.deepEqual([await loggedIn(first), await loggedIn(second)], [["ann"], ["bob"]]);
	await logOut(first);
	assert.deepEqual([await loggedIn(first), await loggedIn(second)], [[], ["bob"]]);
});

test("a message is not sent after a logout in another tab, and its text is not lost", async () => {
	await site.context.clearCookies();
	const page = await site.visit("/messages/send?topic=orders");
	await logIn(page, "ann");
	await page.getByLabel("Value", { exact: true }).fill("private");
	await logOut(await site.visit("/users"));
	await press(page, "Send");
	await page.getByRole("alert").getByText("Your session had ended. Nothing was changed or sent.").waitFor();
	assert.doesNotMatch(page.url(), /private/);
	await site.inspect(page, "unsent");

	await logIn(page, "ann");
	assert.equal(page.url(), site.url + "/messages/send?topic=orders&unsent=1");
	await (await site.visit("/messages?topic=orders")).getByText("No messages found.").waitFor();
	await page.goBack(); // to the login form
	await page.goBack();
	assert.equal(await page.getByLabel("Value", { exact: true }).inputValue(), "private");
	await press(page, "Send");
	await page.getByText("Its offset is 0.").waitFor();
});

test("a plan that is confirmed after a restart changes nothing, and its form comes back", async () => {
	await site.context.clearCookies();
	const page = await site.visit("/topic/create");
	await logIn(page, "ann");
	await page.getByLabel("Name").fill("bills");
	await page.getByLabel("Partitions").fill("3");
	await press(page, "Preview changes");
	await page.getByRole("heading", { name: "Equivalent command" }).waitFor();
	const restart = await site.kill();
	await restart();
	await press(page, "Create topic bills");
	await page.getByRole("alert").getByText("Nothing was changed or sent.").waitFor();

	await logIn(page, "ann");
	assert.deepEqual([await page.getByLabel("Name").inputValue(), await page.getByLabel("Partitions").inputValue()], ["bills", "3"]);
	assert.doesNotMatch(await site.kserver("topic", "list"), /bills/);
	assert.equal((await site.context.cookies()).length, 1);
});

test("a user logs in and confirms a form over HTTPS", async (t) => {
	const pem = join(dir, "console.pem");
	execFileSync("openssl", [
		"req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-subj", "/CN=console",
		"-addext", "subjectAltName=IP:127.0.0.1", "-keyout", pem, "-out", pem,
	], { stdio: "pipe" });
	// Chromium accepts this key, and no other that it does not trust.
	const key = new X509Certificate(await readFile(pem)).publicKey.export({ type: "spki", format: "der" });
	const secure = await openWithPasswords(
		["listener.name.console.ssl.keystore.type=PEM", "listener.name.console.ssl.keystore.location=" + pem],
		{ "console.listeners": "https://127.0.0.1:0" },
		["--ignore-certificate-errors-spki-list=" + createHash("sha256").update(key).digest("base64")],
	);
	t.after(() => secure.close());

	const page = await secure.visit("/topic/create");
	await logIn(page, "ann");
	const cookies = await secure.context.cookies();
	assert.deepEqual(cookies.map((c) => [c.secure, c.httpOnly, c.sameSite]), [[true, true, "Strict"]]);
	await page.getByLabel("Name").fill("bills");
	await press(page, "Preview changes");
	await press(page, "Create topic bills");
	await page.getByRole("status").getByText("Done").waitFor();
	assert.match(page.url(), /^https:/);
	assert.match(await secure.kserver("topic", "list"), /bills/);
	await secure.inspect(page, "https");
	await logOut(page);
	assert.deepEqual(await secure.context.cookies(), []);
});
