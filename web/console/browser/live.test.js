// A page never looks current when it is not.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { after, before, test } from "node:test";

import { open } from "./frame.js";

/** @type {Awaited<ReturnType<typeof open>>} */
let site;

before(async () => {
	// No outgoing connection has this address, so the console's port stays free while the broker is down.
	site = await open({ "console.listeners": "http://127.0.0.77:0", "node.id": "7" });
	await site.kserver("topic", "create", "orders", "empty", "--partitions", "1");
	await site.kserver("produce", "orders", "--value", "first");
	await site.kserver("consume", "orders", "--group", "billing", "--from", "start", "-n", "1");
});
after(() => site.close());

test("a table refreshes after a click in it, and the focus and typed text stay", async () => {
	const [clicked, typed] = [await site.visit("/topics"), await site.visit("/topics")];
	await clicked.getByRole("cell", { name: "ok" }).first().click();
	await typed.getByLabel("Search").fill("half a wo");
	await site.kserver("topic", "create", "later");
	for (const page of [clicked, typed]) await page.getByRole("link", { name: "later" }).waitFor();
	await typed.keyboard.type("rd");
	assert.equal(await typed.getByLabel("Search").inputValue(), "half a word");
	for (const page of [clicked, typed]) await page.close();
});

test("a section that was empty appears, and expanded values stay open", async () => {
	const [page, overview] = [await site.visit("/group?name=billing"), await site.visit("/")];
	await page.getByText("no active members").waitFor();
	await overview.getByText("Values").first().click();
	const member = spawn(process.env.KSERVER_BINARY ?? "", ["consume", "orders", "--group", "billing", "-b", site.bootstrap]);
	try {
		await page.getByRole("region", { name: "Members" }).waitFor();
		assert.equal(await page.getByText("no active members").count(), 0);
	} finally {
		member.kill();
		await once(member, "exit");
	}
	await site.kserver("produce", "orders", "--value", "second");
	await overview.getByRole("heading", { name: "Groups with the highest lag" }).waitFor();
	assert.equal(await overview.locator("details[open]").count(), 1);
	for (const p of [page, overview]) await p.close();
});

test("the summary counts the messages that have arrived", async () => {
	const page = await site.visit("/messages?topic=empty");
	await page.getByRole("button", { name: "Show new messages" }).click();
	await site.kserver("produce", "empty", "--value", "at last");
	await page.getByText("at last").waitFor();
	assert.equal(await page.getByRole("status").first().innerText(), "1 message is listed.");
	await page.close();
});

test("a list follows a topic that is deleted and created again", async () => {
	await site.kserver("topic", "create", "again", "--partitions", "1");
	await site.kserver("produce", "again", "--value", "of the first topic");
	const page = await site.visit("/messages?topic=again");
	await page.getByRole("button", { name: "Show new messages" }).click();
	await site.kserver("topic", "delete", "again");
	await page.getByRole("alert").getByText("It may have been deleted").waitFor();
	await page.getByRole("button", { name: "Stop" }).click(); // so that both messages are there at the next look
	await site.kserver("topic", "create", "again", "--partitions", "1");
	for (const value of ["one", "two"]) await site.kserver("produce", "again", "--value", value);
	await page.getByRole("button", { name: "Show new messages" }).click();
	await page.getByText("two", { exact: true }).waitFor();
	assert.deepEqual(await page.locator("#messages .value").allInnerTexts(), ["two", "one"]);
	await page.getByText("deleted and created again").waitFor();
	await page.close();
});

test("a page says that its refresh is stopped", async () => {
	const page = await site.visit("/health");
	await page.getByRole("button", { name: "Stop auto-refresh" }).click();
	await page.getByRole("alert").getByText("Auto-refresh is stopped").waitFor();
	await page.getByRole("button", { name: "Start auto-refresh" }).click();
	await page.getByRole("alert").waitFor({ state: "detached" });
	await page.close();
});

test("pages say that the connection is lost, and resume", async () => {
	const [health, messages] = [await site.visit("/health"), await site.visit("/messages?topic=orders")];
	await messages.getByRole("button", { name: "Show new messages" }).click();
	const restart = await site.kill();
	try {
		for (const page of [health, messages]) {
			await page.getByText(/Connection lost.* This page is \d+ (s|min) old/).waitFor();
			assert.match(await page.getByRole("alert").innerText(), /console of node 7 at 127\.0\.0\.77:\d+\..* tunnel.* another node/);
		}
		await site.inspect(health, "health-lost");
	} finally {
		await restart();
	}
	await health.getByRole("alert").waitFor({ state: "detached" });
	await site.kserver("produce", "orders", "--value", "after the restart");
	await messages.getByText("after the restart").waitFor();
});
