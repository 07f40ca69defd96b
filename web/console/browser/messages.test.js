// The message browser: search, unfold, open, send, follow.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { open } from "./frame.js";

/** @type {Awaited<ReturnType<typeof open>>} */
let site;

before(async () => {
	site = await open({ "num.partitions": "2" });
	const orders = Array.from({ length: 12 }, (_, i) => ({
		key: `customer-${i % 4}`,
		value: { id: i, state: "paid", items: [{ article: "A-1", price: 12.5 }, { article: "B-2", note: "<script>document.title='broken'</script>" }] },
		headers: { source: "shop" },
	}));
	for (const order of orders) await site.kserver("produce", "orders", "--key", order.key, "--value", JSON.stringify(order.value), "--header", "source=shop");
	await site.kserver("produce", "orders", "--key", "long", "--value", "word ".repeat(2000));
	await site.kserver("produce", "orders", "--key", "customer-1", "--value", "", "--null", "");
});
after(() => site.close());

test("messages", async () => {
	const page = await site.visit("/messages?topic=orders");
	await site.inspect(page, "messages");
	assert.equal(await page.locator("#messages > li").count(), 14);
	await page.locator(".value summary").nth(2).click();
	await site.inspect(page, "messages-unfolded");
	assert.match(await page.title(), /^Messages of orders/);
});

test("a search finds a key and opens its message", async () => {
	const page = await site.visit("/messages?topic=orders");
	await page.getByLabel("Key").fill("customer-2");
	await page.keyboard.press("Enter");
	await page.getByText("3 found").waitFor();
	await page.locator("#messages a").first().click();
	await page.getByRole("heading", { name: "Headers" }).waitFor();
	await site.inspect(page, "message");
});

test("a mistake in the form is told there", async () => {
	const page = await site.visit("/messages?topic=orders&from=yesterday");
	await page.getByRole("alert").waitFor();
	assert.equal(await page.getByLabel("Start at").inputValue(), "yesterday");
	await site.inspect(page, "messages-mistake");
});

test("new messages appear while somebody sends them", async () => {
	const list = await site.visit("/messages?topic=orders");
	await list.getByRole("button", { name: "Show new messages" }).click();
	const page = await site.visit("/messages/send?topic=orders");
	await site.inspect(page, "send");
	await page.getByLabel("Value", { exact: true }).fill("sent\nby hand");
	await page.getByRole("button", { name: "Send" }).click();
	await page.getByText("Sent to partition").waitFor();
	await list.locator("summary", { hasText: "sent by hand" }).waitFor();
	await list.getByRole("button", { name: "Stop" }).click();
});
