// Keys that are not plain text: the list labels them, and a copy from the list finds them.
import assert from "node:assert/strict";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";

import { open } from "./frame.js";

/** @type {Awaited<ReturnType<typeof open>>} */
let site;

const keys = [
	Buffer.from("41"), Buffer.from([0, 0, 0, 42]), Buffer.from([0, 0, 0, 0, 0, 0, 0, 43]), Buffer.from([1, 0x61, 0x62]),
	Buffer.alloc(100, 0xfe), Buffer.from('{"id":  1}'), Buffer.from(" two  spaces "), Buffer.from("two\r\n  lines"),
	Buffer.from("no\u00a0break"), Buffer.from("long ".repeat(100)),
];

before(async () => {
	site = await open({ "num.partitions": "1" });
	const dir = await mkdtemp(join(tmpdir(), "kserver-keys-")), file = join(dir, "keys.json");
	await writeFile(file, keys.map((key) => JSON.stringify({ key_base64: key.toString("base64"), value: "v" }) + "\n").join(""));
	await site.kserver("produce", "keys", "--input", "json", "--file", file);
	await rm(dir, { recursive: true });
});
after(() => site.close());

const list = "/messages?topic=keys&order=old";

test("numbers and hex are labelled, and text is not", async () => {
	const page = await site.visit(list);
	const listed = (await page.locator("#messages .key").allInnerTexts()).map((text) => text.trim());
	assert.deepEqual(listed.slice(0, 3), ["41", "32-bit number 42", "64-bit number 43"]);
	assert.match(listed[3], /^bytes in hex 00000000 {2}01 61 62/);
	await site.inspect(page, "keys");
});

test("each key is found when it is copied from the list", async () => {
	const page = await site.visit(list);
	const missed = [];
	for (const offset of keys.keys()) {
		await page.goto(site.url + list);
		await page.locator("#messages .key bdi").nth(offset).selectText();
		await page.keyboard.press("ControlOrMeta+C");
		await page.getByText("More filters").click();
		await page.getByLabel("Key").press("ControlOrMeta+V");
		await page.keyboard.press("Enter");
		await page.getByText(/\d found in/).waitFor();
		const found = await page.locator("#messages .where a").allTextContents();
		if (found.join() !== `0 : ${offset}`) missed.push(await page.getByLabel("Key").inputValue());
	}
	assert.deepEqual(missed, []);
});
