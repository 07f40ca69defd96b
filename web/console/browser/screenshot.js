// Makes docs/console.png in five minutes: KSERVER_BINARY=PROGRAM node screenshot.js. Shrink the file with pngquant --strip --nofs 64.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

import { chromium } from "playwright-core";

const binary = process.env.KSERVER_BINARY ?? "";
assert(binary, "KSERVER_BINARY names no program");
const rates = { orders: 120, payments: 80, clicks: 600, shipments: 30 }; // records per second
const groups = { billing: "payments", analytics: "clicks", shipping: "orders", tracking: "shipments" };
const seconds = 265; // almost fills the shortest chart

const cluster = spawn(binary, ["dev", "--nodes", "3", "--port", "0"], {
	env: { KAFKA_CREATE_TOPICS: Object.keys(rates).map((topic) => topic + ":6:3").join(",") },
	stdio: ["ignore", "pipe", "inherit"],
});
/** @type {import("node:child_process").ChildProcess[]} */
const clients = [];
process.on("exit", () => [...clients, cluster].forEach((child) => child.kill()));

let bootstrap = "", url = "";
for await (const line of createInterface(cluster.stdout)) {
	if (line.startsWith("1 ")) [, bootstrap, url] = line.split(/ +/);
	if (line.startsWith("ready")) break;
}
assert(url, "the cluster did not start");

/** @param {string[]} args */
function start(...args) {
	const child = spawn(binary, [...args, "-b", bootstrap], { stdio: ["pipe", "ignore", "inherit"] });
	clients.push(child);
	return child;
}

const producers = Object.entries(rates).map(([topic, rate]) => ({ rate, input: start("produce", topic, "--key-separator", "=").stdin }));
const [billing] = Object.entries(groups).map(([group, topic]) => start("consume", topic, "--group", group));
for (let second = 0, id = 0; second < seconds; second++) {
	for (const { rate, input } of producers) {
		const length = rate * (1 + Math.sin(second / 30) / 4 + Math.random() / 5);
		input.write(Array.from({ length }, () => `${id++}=${JSON.stringify({ id, note: crypto.randomUUID().repeat(8) })}\n`).join(""));
	}
	if (second === seconds - 45) billing.kill(); // so that a group has lag
	await sleep(1000);
}

const browser = await chromium.launch({
	executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
	args: ["--disable-gpu", "--disable-background-networking", "--disable-component-update"],
});
const page = await browser.newPage({ viewport: { width: 1180, height: 600 } });
await page.goto(url);
await page.screenshot({ path: fileURLToPath(new URL("../../../docs/console.png", import.meta.url)), fullPage: true });
await browser.close();
process.exit();
