// What the tests of pages share: a broker with a console, and a Chromium that looks at it.
//
//	const site = await open();                    // in before()
//	await site.kserver("topic", "create", "orders");
//	const page = await site.visit("/topics");
//	await site.inspect(page, "topics");           // accessibility, narrow screens, errors in scripts
//	await site.close();                           // in after()
//
// KSERVER_BINARY names the program. SCREENSHOTS names a directory that gets a picture of each page that is inspected.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";

import axe from "axe-core";
import { chromium } from "playwright-core";

const binary = process.env.KSERVER_BINARY ?? "";
const pictures = process.env.SCREENSHOTS;

/**
 * How pages are looked at. Two looks have both widths and both schemes; axe-core takes its time.
 * @type {{name: string, width: number, scheme: "light" | "dark", axe?: boolean}[]}
 */
const looks = [
	{ name: "wide-light", width: 1280, scheme: "light", axe: true },
	{ name: "wide-dark", width: 1280, scheme: "dark" },
	{ name: "narrow-light", width: 360, scheme: "light" },
	{ name: "narrow-dark", width: 360, scheme: "dark", axe: true },
];

/**
 * Starts a Chromium that contacts no other site by itself.
 * @param {string[]} flags of Chromium
 */
export function launchBrowser(flags = []) {
	return chromium.launch({
		executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
		args: [
			"--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update",
			"--disable-sync", ...flags,
		],
	});
}

/**
 * Starts a broker with a console and a browser. The broker is not in UTC, and no page may depend on that.
 * @param {Record<string, string>} settings of the broker
 * @param {string[]} flags of Chromium
 */
export async function open(settings = {}, flags = []) {
	assert(binary, "KSERVER_BINARY names no program");
	const home = await mkdtemp(join(tmpdir(), "kserver-console-"));
	const all = {
		listeners: "PLAINTEXT://127.0.0.1:0", "log.dirs": join(home, "data"), "console.listeners": "http://127.0.0.1:0",
		"group.initial.rebalance.delay.ms": "0", "log.flush.interval.messages": "1000", ...settings,
	};
	/** @type {import("node:child_process").ChildProcessByStdio<null, import("node:stream").Readable, null>} */
	let broker;
	/** @returns {Promise<{bootstrap: string, url: string, registry?: string}>} */
	const launch = () => new Promise((resolve, reject) => {
		const args = Object.entries(all).flatMap(([key, value]) => ["--" + key, value]);
		broker = spawn(binary, args, { stdio: ["ignore", "pipe", "inherit"], env: { ...process.env, TZ: "America/New_York" } });
		let said = "";
		broker.on("error", reject);
		broker.on("exit", (code) => reject(new Error(`the broker ended with code ${code}`)));
		broker.stdout.on("data", (data) => {
			said += data;
			const bootstrap = /^listening .*?\bPLAINTEXT:\/\/([^\s,]+)/m.exec(said), url = /^console +(\S+)$/m.exec(said);
			if (bootstrap && url) resolve({ bootstrap: bootstrap[1], url: url[1], registry: /^registry +(\S+)$/m.exec(said)?.[1] });
		});
	});
	let at = await launch();
	const browser = await launchBrowser(flags);
	const context = await browser.newContext({ viewport: { width: 1280, height: 900 } });

	/**
	 * Runs a command of kserver against this broker.
	 * @param {string[]} args
	 * @returns {Promise<string>} what it printed
	 */
	async function kserver(...args) {
		const { stdout } = await promisify(execFile)(binary, args, { env: { ...process.env, KSERVER_BOOTSTRAP: at.bootstrap } });
		return stdout;
	}

	/** What went wrong within pages. @type {string[]} */
	const trouble = [];
	context.on("request", (request) => {
		if (!request.url().startsWith(at.url + "/")) trouble.push(`${request.frame().url()} asks for ${request.url()}`);
	});
	context.on("weberror", (error) => trouble.push(`${error.page()?.url()}: ${error.error()}`));
	context.on("console", (message) => {
		if (message.type() === "error" && !message.text().startsWith("Failed to load resource")) trouble.push(`${message.page()?.url()}: ${message.text()}`);
	});

	/**
	 * Opens a page in a tab of its own.
	 * @param {string} path
	 */
	async function visit(path) {
		const page = await context.newPage();
		await page.goto(at.url + path);
		return page;
	}

	/**
	 * Looks at a page in all looks: nothing serious for axe-core, nothing scrolls sideways but tables in their box, no error in a script and
	 * no request to another site.
	 * @param {import("playwright-core").Page} page
	 * @param {string} name of its pictures
	 */
	async function inspect(page, name) {
		for (const look of looks) {
			await page.setViewportSize({ width: look.width, height: 900 });
			await page.emulateMedia({ colorScheme: look.scheme });
			if (pictures) await page.screenshot({ path: join(pictures, `${name}-${look.name}.png`), fullPage: true });
			const width = await page.evaluate(() => document.documentElement.scrollWidth);
			assert(width <= look.width, `${name} is ${width} pixels wide on a screen of ${look.width}`);
			if (!look.axe) continue;
			await page.evaluate(axe.source);
			const faults = await page.evaluate(async () => {
				// @ts-ignore: axe is what the line above has put there
				const result = await window.axe.run();
				return result.violations.filter((/** @type {any} */ v) => ["serious", "critical"].includes(v.impact))
					.map((/** @type {any} */ v) => `${v.id}: ${v.help}: ${v.nodes.map((/** @type {any} */ n) => n.html).join("\n")}`);
			});
			assert.deepEqual(faults, [], `${name}, ${look.name}`);
		}
		assert.deepEqual(trouble.splice(0), []);
	}

	/** Kills the broker, and returns a function that starts it again with the console at the same address. */
	async function kill() {
		const ended = once(broker, "exit");
		broker.kill("SIGKILL");
		await ended;
		all["console.listeners"] = at.url;
		return async () => void (at = await launch());
	}

	async function close() {
		await browser.close();
		const ended = once(broker, "exit");
		broker.kill("SIGTERM");
		assert.deepEqual(await ended, [0, null], "the broker did not stop clean");
		await rm(home, { recursive: true });
	}

	return { url: at.url, registry: at.registry, bootstrap: at.bootstrap, context, kserver, visit, inspect, kill, close };
}
