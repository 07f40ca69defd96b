// @ts-check
// Keeps a live page current, and lets an error page recover.
// It changes only what differs, so the focus, typed text, scroll positions and expanded details stay.
import { poll } from "./poll.js";

/**
 * Returns what tells a node from its siblings. A row is known by the name in its first cell, so a focused link keeps its target.
 * @param {Node & {id?: string}} node
 */
function identity(node) {
	const name = node instanceof HTMLTableRowElement ? node.cells[0]?.firstChild?.textContent : "";
	return `${node.nodeName} ${node.id} ${name}`;
}

/**
 * Makes a node equal to another, whose children it may take.
 * @param {Node} shown
 * @param {Node} next
 */
function update(shown, next) {
	if (shown.isEqualNode(next)) return;
	if (!(shown instanceof Element && next instanceof Element)) {
		shown.nodeValue = next.nodeValue;
		return;
	}
	for (const name of shown.getAttributeNames()) {
		if (name !== "open" && !next.hasAttribute(name)) shown.removeAttribute(name);
	}
	for (const { name, value } of next.attributes) shown.setAttribute(name, value);
	const unused = Map.groupBy(shown.childNodes, identity);
	const children = [...next.childNodes].map((child) => {
		const old = unused.get(identity(child))?.shift();
		if (!old) return child;
		update(old, child);
		return old;
	});
	for (const old of [...unused.values()].flat()) old.remove();
	children.forEach((child, i) => {
		if (shown.childNodes[i] !== child) shown.insertBefore(child, shown.childNodes[i] ?? null);
	});
}

const content = document.getElementById("content");

/** @param {Document} page */
function refresh(page) {
	const focused = /** @type {HTMLElement} */ (document.activeElement);
	update(content, page.getElementById("content"));
	if (document.activeElement !== focused) focused.focus({ preventScroll: true }); // it was moved
}

/** A page that lacks only a part names a cheaper one to ask for. */
const probe = content.dataset.failed;
let inUse = false;
for (const event of probe ? ["input", "click"] : ["input"]) content.addEventListener(event, () => (inUse = true));

/**
 * Loads a page again once its error has passed, so that it gets its title, tabs and scripts. One that is in use only says so.
 * @param {Document} page
 * @returns {boolean} whether the error has passed
 */
function recover(page) {
	if (page.querySelector("[data-failed]")) {
		if (!inUse && !probe) refresh(page);
		return false;
	}
	if (!inUse) location.reload();
	for (const problem of content.querySelectorAll("[data-passes]")) {
		problem.textContent = "The outage is over. Reload the page to see everything.";
	}
	return true;
}

const failed = content.hasAttribute("data-failed");
if (failed || content.hasAttribute("data-live")) {
	const button = document.createElement("button");
	button.className = "live";
	content.after(button);
	poll({
		button, labels: { start: "Start auto-refresh", stop: "Stop auto-refresh" }, interval: 5000, running: true,
		showsErrors: failed, address: () => probe || location.href, show: failed ? recover : refresh,
	});
}
