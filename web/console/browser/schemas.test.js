// The pages of the schema registry.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { open } from "./frame.js";

/** @type {Awaited<ReturnType<typeof open>>} */
let site;

before(async () => {
	site = await open({ "schema.registry.listeners": "http://127.0.0.1:0" });
	await site.kserver("topic", "create", "orders");
	for (const names of [["id"], ["id", "note"], ["id", "price"]]) {
		const schema = { type: "record", name: "Order", fields: names.map((name) => ({ name, type: "int", default: 0 })) };
		const response = await fetch(site.registry + "/subjects/orders-value/versions", {
			method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify({ schema: JSON.stringify(schema) }),
		});
		assert.equal(response.status, 200, await response.text());
	}
});
after(() => site.close());

test("from a topic to the changes of its schema", async () => {
	const page = await site.visit("/topic?name=orders");
	await page.getByRole("navigation", { name: "Related pages" }).getByRole("link", { name: "Schemas" }).click();
	await page.getByRole("link", { name: "orders-value" }).click();
	assert.match(await page.locator("del").innerText(), /"note"/);
	await page.getByLabel("Compared with").selectOption("1");
	await page.getByRole("button", { name: "Show" }).click();
	await page.getByRole("heading", { name: "Changes from version 1 to version 3" }).waitFor();
});

test("a message is previewed and sent with the topic's schema", async () => {
	const page = await site.visit("/messages/send?topic=orders");
	await page.getByLabel("Value", { exact: true }).fill('{"id": 7}');
	await page.getByRole("button", { name: "Preview" }).click();
	assert.match(await page.locator("#preview pre").innerText(), /"price": 0/);
	await site.inspect(page, "send-preview");
	await page.getByRole("button", { name: "Send" }).click();
	await page.getByText("schema orders-value, version 3").waitFor();
});

for (const [name, path] of Object.entries({ schemas: "/schemas", schema: "/schema?subject=orders-value" })) {
	test(name, async () => site.inspect(await site.visit(path), name));
}
