// All pages that only show something, in all looks.
import assert from "node:assert/strict";
import { rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";

import { open } from "./frame.js";

/** @type {Awaited<ReturnType<typeof open>>} */
let site;

before(async () => {
	site = await open();
	await site.kserver("topic", "create", "orders", "--partitions", "6");
	await site.kserver("topic", "create", "payments.with-a-name-that-is-as-long-as-some-people-make-them-and-then-a-bit-longer-still", "--partitions", "2");
	const records = join(tmpdir(), `kserver-records-${process.pid}`);
	await writeFile(records, "one\ntwo\nthree\n");
	await site.kserver("produce", "orders", "--file", records);
	await rm(records);
	await site.kserver("consume", "orders", "--group", "<script>alert(1)</script>", "-n", "2");
});
after(() => site.close());

for (const [name, path] of Object.entries({
	overview: "/", health: "/health", stop: "/health/stop?node=1", moves: "/moves", links: "/links", metrics: "/cluster/metrics",
	topics: "/topics", topic: "/topic?name=orders", "topic-settings": "/topic/settings?name=orders", brokers: "/brokers", "broker-settings": "/broker/settings?id=1", node: "/node", groups: "/groups", group: "/group?name=" + encodeURIComponent("<script>alert(1)</script>"), missing: "/topic?name=nothing",
})) {
	test(name, async () => site.inspect(await site.visit(path), name));
}

test("cards keep their words whole", async () => {
	await site.kserver("consume", "orders", "--group", "billing", "-n", "1");
	const page = await site.visit("/group?name=billing");
	for (const width of [1280, 800, 360]) {
		await page.setViewportSize({ width, height: 900 });
		const lines = await page.evaluate(() => { // in one step, because the page replaces its cards when it refreshes
			const state = /** @type {Element} */ (document.querySelector(".facts dd"));
			state.textContent = "CompletingRebalance"; // the longest state
			const range = document.createRange();
			range.selectNodeContents(state);
			return state.scrollWidth > state.clientWidth ? 0 : range.getClientRects().length;
		});
		assert.equal(lines, 1, `${width} pixels`);
	}
});

test("a keyboard reaches the content", async () => {
	const page = await site.visit("/topics");
	await page.keyboard.press("Tab");
	await page.keyboard.press("Enter"); // skips the navigation
	await page.keyboard.press("Tab"); // to the button that creates a topic
	await page.keyboard.press("Tab");
	assert.equal(await page.evaluate(() => document.activeElement?.getAttribute("name")), "q");
	await page.keyboard.type("pay");
	await page.keyboard.press("Enter");
	await page.getByRole("link", { name: "payments" }).waitFor();
	assert.equal(await page.getByRole("link", { name: "orders" }).count(), 0);
});
