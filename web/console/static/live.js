// @ts-check
// Keeps those parts of a page up to date that have the attribute data-fresh: it asks for the same page again and takes them from there.
// Nothing changes under the keyboard, in a part that is open, or while the page is not seen.
const parts = document.querySelectorAll("[data-fresh]");
const pause = 5000; // ms

if (parts.length > 0) {
	const button = document.createElement("button");
	button.type = "button";
	button.className = "live";
	document.querySelector("main").append(button);

	let timer = 0;
	const look = async () => {
		try {
			if (!document.hidden) {
				const answer = await fetch(location.href, { headers: { "Kserver-Live": "yes" } });
				if (!answer.ok) throw new Error(answer.statusText);
				const page = new DOMParser().parseFromString(await answer.text(), "text/html");
				for (const part of document.querySelectorAll("[data-fresh]")) {
					const next = page.getElementById(part.id);
					if (next && !part.contains(document.activeElement) && !part.querySelector("details[open]")) part.replaceWith(next);
				}
			}
			if (timer) timer = setTimeout(look, pause);
		} catch {
			stop("The console did not answer. Update this page");
		}
	};
	const stop = (/** @type {string} */ text) => {
		clearTimeout(timer);
		timer = 0;
		button.textContent = text;
	};
	const start = () => {
		timer = setTimeout(look, pause);
		button.textContent = "Stop updating this page";
	};
	button.addEventListener("click", () => timer ? stop("Update this page") : start());
	start();
}
