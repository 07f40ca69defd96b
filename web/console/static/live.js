// @ts-check
// Refreshes the elements that have the attribute data-fresh, by fetching the page again and replacing them.
// It skips elements that have the focus or are expanded, and does nothing while the page is hidden.
const parts = document.querySelectorAll("[data-fresh]");
const interval = 5000; // ms

if (parts.length > 0) {
	const button = document.createElement("button");
	button.type = "button";
	button.className = "live";
	document.querySelector("main").append(button);

	let timer = 0;
	const poll = async () => {
		try {
			if (!document.hidden) {
				const response = await fetch(location.href, { headers: { "Kserver-Live": "yes" } });
				if (!response.ok) throw new Error(response.statusText);
				const page = new DOMParser().parseFromString(await response.text(), "text/html");
				for (const part of document.querySelectorAll("[data-fresh]")) {
					const next = page.getElementById(part.id);
					if (next && !part.contains(document.activeElement) && !part.querySelector("details[open]")) part.replaceWith(next);
				}
			}
			if (timer) timer = setTimeout(poll, interval);
		} catch {
			stop("The console did not respond. Start auto-refresh");
		}
	};
	const stop = (/** @type {string} */ text) => {
		clearTimeout(timer);
		timer = 0;
		button.textContent = text;
	};
	const start = () => {
		timer = setTimeout(poll, interval);
		button.textContent = "Stop auto-refresh";
	};
	button.addEventListener("click", () => timer ? stop("Start auto-refresh") : start());
	start();
}
