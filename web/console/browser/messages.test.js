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
	const top = (await page.locator("#messages").boundingBox())?.y;
	assert(top && top < 320, `the messages begin at ${top}`);
	await site.inspect(page, "messages");
	assert.equal(await page.locator("#messages > li").count(), 14);
	await page.locator(".value summary").nth(2).click();
	await page.locator("details[open] button.fold").first().waitFor();
	await site.inspect(page, "messages-unfolded");
	assert.match(await page.title(), /^Messages of orders/);
});

test("a search finds a key and opens its message", async () => {
	const page = await site.visit("/messages?topic=orders");
	await page.getByText("More filters").click();
	await page.getByLabel("Key").fill("customer-2");
	await page.keyboard.press("Enter");
	await page.getByText("3 found").waitFor();
	await page.locator("#messages a").first().click();
	await page.getByRole("heading", { name: "Headers" }).waitFor();
	await site.inspect(page, "message");
	await site.kserver("topic", "create", "copies");
	await page.getByLabel("To the topic").fill("copies");
	await page.getByRole("button", { name: "Send again" }).click();
	await page.getByText("A copy was sent to copies.").waitFor();
});

test("text is found as it is shown, and fields are compared", async () => {
	const page = await site.visit("/messages?topic=orders");
	await page.getByLabel("Text").fill('"state": "paid"');
	await page.getByText("More filters").click();
	await page.getByLabel("Fields").fill("id>=10 items.price=12.50");
	await page.keyboard.press("Enter");
	await page.getByText("2 found").waitFor();
});

test("JSON is highlighted and folds, and its text stays the same", async () => {
	const value = String.raw`{"z":12345678901234567890,"a":{"<img src=x>":"}\"[","b":[1.10,null]},"z":{}}`;
	await site.kserver("produce", "exact", "--partition", "0", "--value", value);
	const page = await site.visit("/message?topic=exact&partition=0&offset=0");
	const shown = page.locator("pre.payload");
	await shown.locator(".json-literal", { hasText: "12345678901234567890" }).waitFor();
	assert.equal((await shown.textContent())?.replace(/\n *|(?<=:) /g, ""), value);
	assert.equal(await shown.locator("img").count(), 0);
	const fold = shown.getByRole("button", { name: "a, 2 fields", exact: true });
	await fold.press("Enter");
	assert.doesNotMatch(await shown.innerText(), /1\.10/);
	await site.inspect(page, "message-folded");
	await fold.press("Enter");
	assert.match(await shown.innerText(), /1\.10/);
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

/**
 * Clicks a button twice, the second time while the response to the first click is still on its way.
 * @param {import("playwright-core").Page} page
 * @param {string} name
 */
async function clickTwice(page, name) {
	const button = page.getByRole("button", { name, exact: true });
	await button.scrollIntoViewIfNeeded();
	const box = await button.boundingBox();
	assert(box);
	const click = () => page.mouse.click(box.x + 5, box.y + 5);
	const handled = new Promise((resolve) => page.route("**/message**", (route) => resolve(route.fetch({ maxRedirects: 0 })), { times: 1 }));
	await click();
	await handled;
	await click();
	await page.getByText("Sent to partition").waitFor();
}

test("a double click sends once", async () => {
	await site.kserver("topic", "create", "once", "--partitions", "1");
	const page = await site.visit("/messages/send?topic=once");
	await page.getByLabel("Value", { exact: true }).fill("x");
	await clickTwice(page, "Send");
	assert.equal(await site.kserver("consume", "once", "-e"), "x\n");
	await page.reload(); // without the notice
	await clickTwice(page, "Send again");
	assert.equal(await site.kserver("consume", "once", "-e"), "x\nx\n");
});

test("a form that the Back button shows sends again", async () => {
	await site.kserver("topic", "create", "back", "--partitions", "1");
	const page = await site.visit("/messages/send?topic=back");
	for (const offset of [0, 1]) {
		await page.getByLabel("Value", { exact: true }).fill("x");
		await page.getByRole("button", { name: "Send", exact: true }).click();
		await page.getByText(`Sent to partition 0. Its offset is ${offset}.`).waitFor();
		await page.goBack();
	}
});

/**
 * Edits and resends the first message in partition 1 of a topic.
 * @param {string} topic
 * @param {string} [key] to type
 */
async function resend(topic, key) {
	const page = await site.visit(`/messages/send?topic=${topic}&partition=1&offset=0`);
	if (key) await page.getByLabel("Key (optional)", { exact: true }).fill(key);
	await page.getByRole("button", { name: "Send", exact: true }).click();
	await page.getByText("Sent to partition").waitFor();
}

test("an untouched key keeps its line breaks and its partition", async () => {
	await site.kserver("topic", "create", "untouched");
	await site.kserver("produce", "untouched", "--partition", "1", "--key", "\ntwo\nlines", "--value", "v");
	await resend("untouched");
	assert.equal(await site.kserver("consume", "untouched", "-p", "1", "-e", "--format", "%k;"), "\ntwo\nlines;\ntwo\nlines;");
});

test("a new key goes to its own partition", async () => {
	await site.kserver("produce", "rekeyed", "--key", "a", "--value", "v");
	await site.kserver("produce", "rekeyed", "--partition", "1", "--key", "old", "--value", "v");
	await resend("rekeyed", "a");
	assert.equal(await site.kserver("consume", "rekeyed", "-p", "0", "-e", "--format", "%k;"), "a;a;");
});

test("a time that is copied from a message resets a group to that message", async () => {
	await site.kserver("topic", "create", "timed", "--partitions", "1");
	for (const value of ["a", "b", "c"]) await site.kserver("produce", "timed", "--value", value);
	const shown = await (await site.visit("/messages?topic=timed")).locator("time").nth(1).innerText();
	for (const time of [shown, shown.replace(" UTC", "")]) {
		const page = await site.visit("/group/reset-offsets?group=g&topic=timed&to=datetime&value=" + time);
		await page.getByRole("button", { name: "Preview changes" }).click();
		assert.equal(await page.getByRole("row", { name: "timed/0" }).getByRole("cell").last().innerText(), "1");
	}
	assert.match(shown, / UTC$/);
});
