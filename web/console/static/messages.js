// Adds a button that appends new messages to the list as they arrive, by polling the link to newer messages.
const list = document.getElementById("messages");
const first = list.dataset.live;
const interval = 2000; // ms
const maxMessages = 1000;

if (first) {
	const button = document.createElement("button");
	const state = document.createElement("span");
	state.setAttribute("role", "status");
	button.type = "button";
	document.querySelector(".pager").prepend(button, state);

	let next = first;
	let timer = 0;
	const stop = (/** @type {string} */ why) => {
		clearTimeout(timer);
		timer = 0;
		button.textContent = "Show new messages as they arrive";
		state.textContent = why;
	};
	const poll = async () => {
		try {
			const response = await fetch(next, { headers: { "Kserver-Live": "yes" } });
			const page = new DOMParser().parseFromString(await response.text(), "text/html");
			const more = page.getElementById("more");
			if (!more) throw new Error("no list");
			if (!timer) return; // stopped meanwhile
			next = more.getAttribute("href");
			for (const message of page.querySelectorAll("#messages > li")) {
				if (list.dataset.order === "old") list.append(message);
				else list.prepend(message);
			}
			while (list.children.length > maxMessages) {
				(list.dataset.order === "old" ? list.firstElementChild : list.lastElementChild).remove();
			}
			timer = setTimeout(poll, interval);
		} catch {
			stop("The console did not respond.");
		}
	};
	button.addEventListener("click", () => {
		if (timer) return stop("");
		button.textContent = "Stop";
		state.textContent = "New messages appear in the list.";
		timer = setTimeout(poll, 0);
	});
	stop("");
}
