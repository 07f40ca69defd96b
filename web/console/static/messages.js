// Adds a button to a list of messages that shows new ones as they come. It asks for the same pages as the link to newer messages.
const list = document.getElementById("messages");
const first = list.dataset.live;
const pause = 2000; // ms
const most = 1000; // messages in the list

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
		button.textContent = "Show new messages as they come";
		state.textContent = why;
	};
	const look = async () => {
		try {
			const answer = await fetch(next, { headers: { "Kserver-Live": "yes" } });
			const page = new DOMParser().parseFromString(await answer.text(), "text/html");
			const more = page.getElementById("more");
			if (!more) throw new Error("no list");
			if (!timer) return; // stopped meanwhile
			next = more.getAttribute("href");
			for (const message of page.querySelectorAll("#messages > li")) {
				if (list.dataset.order === "old") list.append(message);
				else list.prepend(message);
			}
			while (list.children.length > most) {
				(list.dataset.order === "old" ? list.firstElementChild : list.lastElementChild).remove();
			}
			timer = setTimeout(look, pause);
		} catch {
			stop("The console did not answer.");
		}
	};
	button.addEventListener("click", () => {
		if (timer) return stop("");
		button.textContent = "Stop";
		state.textContent = "New messages appear in the list.";
		timer = setTimeout(look, 0);
	});
	stop("");
}
