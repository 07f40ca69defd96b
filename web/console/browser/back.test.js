// What a form shows after the browser's Back button, and after it has been submitted.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { open } from "./frame.js";

/** @type {Awaited<ReturnType<typeof open>>} */
let site;

before(async () => {
	site = await open({
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", override: "super.users=User:ANONYMOUS",
	});
	for (const topic of ["orders", "orders-dlq"]) await site.kserver("topic", "create", topic, "--partitions", "3");
});
after(() => site.close());

/** @typedef {import("playwright-core").Page} Page */

/**
 * @param {Page} page
 * @param {string} name of a button that leads to another page
 */
async function press(page, name) {
	await Promise.all([page.waitForEvent("load"), page.getByRole("button", { name, exact: true }).click()]);
}

/**
 * Returns what the page's form would submit, without the value that differs for each copy of a form.
 * @param {Page} page
 */
const submitted = (page) => page.locator("main form").evaluate((form) =>
	[...new FormData(/** @type {HTMLFormElement} */ (form))].filter(([name]) => name !== "once"));

/**
 * Presses a button, goes back, and checks that the form is as it was.
 * @param {Page} page
 * @param {string} button
 */
async function pressAndReturn(page, button) {
	const typed = await submitted(page);
	await press(page, button);
	await page.goBack();
	await page.waitForFunction(() => performance.getEntriesByType("navigation")[0].duration > 0); // pageshow has been handled
	assert.deepEqual(await submitted(page), typed);
}

for (const [name, first] of [["a new form", ""], ["a form with a preview", "Preview"]]) {
	test(`Back after Send keeps every field of ${name}`, async () => {
		const page = await site.visit("/messages/send?topic=orders");
		if (first) await press(page, first);
		const fields = { key: name, value: "two\nlines", headers: "a=b", partition: "2" };
		for (const [id, text] of Object.entries(fields)) await page.fill("#" + id, text);
		await pressAndReturn(page, "Send");
		await press(page, "Send");
		assert.match(await site.kserver("consume", "orders", "-p", "2", "-e", "--format", "%k;"), new RegExp(`${name};${name};$`));
	});
}

test("Back from a preview keeps every field", async () => {
	const reset = await site.visit("/group/reset-offsets?group=billing");
	await reset.getByLabel("Topic").fill("orders");
	await reset.getByLabel("Reset to").selectOption("offset");
	await reset.getByLabel("Offset, time or number").fill("1");
	await pressAndReturn(reset, "Preview changes");

	const acl = await site.visit("/rule/add?user=ann&operation=write&prefixed=yes");
	await acl.getByLabel("Resource name").fill("orders");
	for (const box of ["read", "write", "describe", "Match the name as a prefix"]) await acl.getByLabel(box, { exact: true }).click();
	await pressAndReturn(acl, "Preview changes");
});

test("Back keeps a form that a link has skipped", async () => {
	await site.kserver("acl", "add", "--user", "ann", "--topic", "orders", "read");
	const page = await site.visit("/rule/remove?user=ann");
	await press(page, "Back to the form");
	await page.getByLabel("Resource type").selectOption("transactional-id");
	await pressAndReturn(page, "Preview changes");
});

test("Back keeps a correction, and no password", async () => {
	const page = await site.visit("/topic/create");
	await page.getByLabel("Name").fill("no spaces");
	await press(page, "Preview changes");
	await page.getByLabel("Name").fill("corrected");
	await pressAndReturn(page, "Preview changes");

	const user = await site.visit("/user/add?user=ann");
	await press(user, "Preview changes");
	await user.getByLabel("New password").fill("secret");
	await user.getByLabel("New password").blur();
	assert.equal(await user.evaluate(() => history.state), null);
});

test("Back does not say that a submitted form was not", async () => {
	const page = await site.visit("/messages/send?topic=orders&unsent=1");
	await page.getByText("Your form was not submitted").waitFor();
	await pressAndReturn(page, "Send");
	assert.equal(await page.getByText("Your form was not submitted").count(), 0);
});

test("Send again keeps its target", async () => {
	await site.kserver("produce", "orders-dlq", "--partition", "0", "--value", "failed");
	const page = await site.visit("/message?topic=orders-dlq&partition=0&offset=0");
	await page.getByLabel("To the topic").fill("orders");
	await press(page, "Send again");
	await page.getByText("A copy was sent to orders.").waitFor();
	assert.equal(await page.getByLabel("To the topic").inputValue(), "orders");
	await page.getByLabel("To the topic").fill("typo");
	await pressAndReturn(page, "Send again");
});

test("a reset commits its preview", async () => {
	await site.kserver("topic", "create", "busy", "--partitions", "1");
	await site.kserver("produce", "busy", "--value", "old");
	const page = await site.visit("/group/reset-offsets?group=sp%20&topic=busy&to=latest");
	await press(page, "Preview changes");
	await site.kserver("produce", "busy", "--value", "new");
	await press(page, "Reset the offsets of group sp");
	assert.match(await page.getByRole("status").innerText(), /^Done: .* The group skips 1 record\.$/);
	assert.equal(await site.kserver("consume", "busy", "--group", "sp ", "-e"), "new\n");
});
