// The forms that change something, their plans, and the lists that lead to them.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { open } from "./frame.js";

/** @type {Awaited<ReturnType<typeof open>>} */
let site;

before(async () => {
	site = await open({ "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", override: "super.users=User:ANONYMOUS" });
	await site.kserver("topic", "create", "orders", "--partitions", "6");
	await site.kserver("quota", "set", "--user", "ann", "producer_byte_rate=1048576");
	await site.kserver("acl", "add", "--user", "ann", "--topic", "orders", "read", "write");
});
after(() => site.close());

for (const [name, path] of Object.entries({
	rules: "/rules", quotas: "/quotas", features: "/features",
	"topic-create": "/topic/create", "rule-add": "/rule/add?user=ann", "offsets-reset": "/group/reset-offsets?group=billing", "topic-delete": "/topic/delete?topic=orders",
})) {
	test(name, async () => site.inspect(await site.visit(path), name));
}

/** @param {import("playwright-core").Page} page */
const focused = (page) => page.evaluate(() => document.activeElement?.getAttribute("name"));

test("the focus is on the first error", async () => {
	const page = await site.visit("/topic/create");
	await page.getByLabel("Name").fill("new");
	await page.getByLabel("Partitions").fill("0");
	await page.keyboard.press("Enter");
	await page.getByRole("textbox", { name: "Partitions" }).and(page.locator("[aria-invalid=true]")).waitFor();
	assert.equal(await focused(page), "partitions");
	assert.equal(await page.getByLabel("Name").inputValue(), "new", "what was filled in is lost");
	await site.inspect(page, "error");
});

test("a keyboard is enough to delete a topic", async () => {
	await site.kserver("topic", "create", "old");
	const page = await site.visit("/topic/delete?topic=old");
	await page.getByLabel("To confirm, type").focus();
	await page.keyboard.type("old");
	await page.keyboard.press("Enter");
	await page.getByRole("status").filter({ hasText: "Done: Delete topic" }).waitFor();
	assert.equal(await site.kserver("topic", "list", "old"), "TOPIC  PARTITIONS  REPLICAS  HEALTH\n");
});

test("text of users stays text", async () => {
	const name = `<img src=x onerror=alert(1)>"'&`;
	await site.kserver("quota", "set", "--user", name, "producer_byte_rate=1");
	const page = await site.visit("/quotas");
	await page.getByRole("row").filter({ hasText: name }).getByRole("link", { name: "Remove" }).click();
	await page.getByRole("button", { name: "Remove a quota" }).click();
	await page.getByRole("status").filter({ hasText: "Done" }).waitFor();
	assert.equal(await page.getByRole("row").filter({ hasText: name }).count(), 0);
});
