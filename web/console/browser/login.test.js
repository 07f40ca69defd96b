// A console whose users log in.
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";

import { open } from "./frame.js";

/** @type {Awaited<ReturnType<typeof open>>} */
let site;

before(async () => {
	site = await open({
		listeners: "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms": "SCRAM-SHA-512,SCRAM-SHA-256",
	});
	const dir = await mkdtemp(join(tmpdir(), "kserver-password-"));
	await writeFile(join(dir, "password"), "secret\n");
	await site.kserver("user", "add", "ann", "--password-file", join(dir, "password"));
	await site.kserver("user", "add", "bob", "--password-file", join(dir, "password"), "--mechanism", "scram-sha-256");
	await rm(dir, { recursive: true });
});
after(() => site.close());

/**
 * @param {string} user
 * @param {string} path
 */
async function logIn(user, path) {
	await site.context.clearCookies();
	const page = await site.visit(path);
	await page.getByLabel("User").fill(user);
	await page.getByLabel("Password").fill("secret");
	await page.getByRole("button", { name: "Log in" }).click();
	await page.getByRole("button", { name: "Log out" }).waitFor();
	return page;
}

test("a user with only SCRAM-SHA-256 logs in", async () => {
	await (await logIn("bob", "/user/remove?user=ann")).getByText("--sasl=scram-sha-256").waitFor();
});

test("removing one's own user warns of the lockout", async () => {
	const page = await logIn("ann", "/user/remove?user=ann");
	await page.getByRole("alert").getByText("You are logged in as ann: this locks you out").waitFor();
	await site.inspect(page, "lockout");
});

test("a page says that the session has ended", async () => {
	const page = await logIn("ann", "/health");
	await (await site.visit("/users")).getByRole("button", { name: "Log out" }).click();
	await page.getByRole("alert").getByText("The session has ended").waitFor();
});
