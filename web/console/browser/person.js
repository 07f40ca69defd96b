// A person at a Chromium, for tests in other languages. Each line of standard input is a JSON array: an action and its arguments. The
// answer is one line with the page's text as a JSON string. A failed action ends the program.
import { createInterface } from "node:readline";

import { launchBrowser } from "./frame.js";

const browser = await launchBrowser();
const page = await browser.newPage();
page.setDefaultTimeout(120_000);

/** @type {Record<string, (...args: string[]) => Promise<unknown>>} */
const actions = {
	visit: (url) => page.goto(url),
	fill: (selector, text) => page.fill(selector, text),
	// click waits for the element that shows that the next page is there.
	click: (selector, next) => page.click(selector).then(() => page.waitForSelector(next)),
};

try {
	for await (const line of createInterface({ input: process.stdin })) {
		/** @type {string[]} */
		const [action, ...args] = JSON.parse(line);
		await actions[action](...args);
		console.log(JSON.stringify(await page.innerText("body")));
	}
} catch (error) {
	console.error(page.url(), await page.innerText("body"));
	throw error;
} finally {
	await browser.close();
}
