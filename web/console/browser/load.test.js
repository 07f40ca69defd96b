// The pages that find the cause of a problem: the load, a stuck consumer, and a topic's chart.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { connect } from "node:net";
import { after, before, test } from "node:test";

import { open } from "./frame.js";

const markup = `<img src=x onerror="alert(1)"></td><script>alert(2)</script>`;

/** @type {Awaited<ReturnType<typeof open>>} */
let site;
/** @type {() => void} */
let stop;

/**
 * Encodes a Fetch request, version 4, for the first batch of a topic's partition 0.
 * @param {string} clientID
 * @param {string} topic
 */
function fetchRequest(clientID, topic) {
	const ints = (/** @type {number[]} */ ...list) => Buffer.from(Int32Array.from(list).buffer).swap32();
	const string = (/** @type {string} */ text) => Buffer.concat([ints(text.length).subarray(2), Buffer.from(text)]);
	const frame = Buffer.concat([
		ints(1 << 16 | 4, 0), string(clientID), ints(-1, 0, 0, 1000), Buffer.of(0), ints(1), string(topic), ints(1, 0, 0, 0, 1000),
	]);
	return Buffer.concat([ints(frame.length), frame]);
}

before(async () => {
	site = await open();
	await site.kserver("topic", "create", "orders", "--partitions", "1");
	const producer = spawn(process.env.KSERVER_BINARY ?? "", ["produce", "orders", "-b", site.bootstrap]);
	const [host, port] = site.bootstrap.split(":");
	const socket = connect(Number(port), host).resume();
	const timer = setInterval(() => {
		producer.stdin.write("an order\n".repeat(200));
		socket.write(fetchRequest(markup, "orders"));
	}, 100);
	stop = () => {
		clearInterval(timer);
		producer.stdin.end();
		socket.destroy();
	};
	await site.kserver("consume", "orders", "--group", "billing", "--from", "start", "-n", "1973");
});
after(() => {
	stop();
	return site.close();
});

test("the load names a client, whatever its id", async () => {
	const page = await site.visit("/top");
	await page.getByRole("cell", { name: markup }).waitFor();
	assert.equal(await page.locator("main img, main script").count(), 0);
	await site.inspect(page, "top");
	await page.getByRole("link", { name: "Topics and clients" }).click();
	await page.getByRole("row", { name: "orders" }).getByRole("cell", { name: markup }).waitFor();
	await site.inspect(page, "top-topics");
});

test("the load is shown by partition, by broker and for the past", async () => {
	for (const [view, row] of [["partitions", "orders"], ["brokers", "Broker 1"], ["past", "ANONYMOUS"]]) {
		const page = await site.visit("/top/" + view);
		await page.getByRole("row", { name: row }).first().waitFor();
		await site.inspect(page, "top-" + view);
	}
});

test("a stuck partition is marked, and links to its record", async () => {
	const page = await site.visit("/group?name=billing");
	await page.getByText("stuck for").waitFor({ timeout: 120_000 });
	await site.inspect(page, "group-stuck");
	await page.getByRole("link", { name: "offset 1,973" }).click();
	await page.getByRole("link", { name: "0 : 1973," }).waitFor();
});

test("offsets may be typed as they are shown", async () => {
	await (await site.visit("/messages?topic=orders&order=old&from=1,973")).getByRole("link", { name: "0 : 1973," }).waitFor();
	await (await site.visit("/group/reset-offsets?group=billing&to=offset&value=1,974")).getByRole("button", { name: "Preview changes" }).click();
	await site.context.pages().at(-1)?.getByText("--to-offset=1974").waitFor();
});

test("a topic has a chart with clock times", async () => {
	const page = await site.visit("/topic?name=orders");
	await page.getByRole("heading", { name: /^Traffic: last \d+ min$/ }).waitFor();
	assert.match(await page.locator(".plot .times").innerText(), /^(\d\d:\d\d:\d\d\s+){3}UTC$/);
	assert.doesNotMatch(await page.locator(".plot .legend").first().innerText(), /max (0 B|–)/);
	await site.inspect(page, "topic-traffic");
});
