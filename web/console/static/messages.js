// Adds a button that appends new messages to the list as they arrive, by polling the link to newer messages.
import { poll } from "./poll.js";

const list = document.getElementById("messages");
const maxMessages = 1000;
let next = list.dataset.live;

/** @param {Document} page */
function show(page) {
	next = page.getElementById("more").getAttribute("href");
	if (page.querySelector("[data-recreated]")) list.replaceChildren();
	for (const message of page.querySelectorAll("#messages > li")) {
		if (list.dataset.order === "old") list.append(message);
		else list.prepend(message);
	}
	while (list.children.length > maxMessages) {
		(list.dataset.order === "old" ? list.firstElementChild : list.lastElementChild).remove();
	}
	const summary = document.querySelector(".searched"), count = list.children.length;
	const behind = page.getElementById("messages").dataset.live ? "" : " Messages arrive faster than the list follows: newer ones exist.";
	const text = `${count.toLocaleString("en")} ${count === 1 ? "message is" : "messages are"} listed.${behind}`;
	if (summary.textContent !== text) summary.textContent = text;
	document.getElementById("unavailable").replaceWith(page.getElementById("unavailable"));
	const warning = page.getElementById("warning");
	if (warning.textContent) document.getElementById("warning").replaceWith(warning);
}

if (next) {
	const button = document.createElement("button");
	document.querySelector(".pager").prepend(button);
	poll({ button, labels: { start: "Show new messages as they arrive", stop: "Stop" }, interval: 2000, running: false, address: () => next, show });
}
