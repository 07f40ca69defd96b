// @ts-check
// Fetches a page again and again, and shows a banner with the age of the data whenever that is not current.

/** A request that takes longer than this many ms has failed. The console gives up on the cluster before. */
const timeout = 20_000;

/** Data is old if its refresh is late by this many ms. */
const grace = 10_000;

/**
 * @param {string} address
 * @returns {Promise<Document | string>} the page, or why there is none
 */
async function load(address) {
	try {
		const response = await fetch(address, { headers: { "Kserver-Live": "yes" }, signal: AbortSignal.timeout(timeout) });
		if (response.redirected) return "The session has ended. Reload the page to log in.";
		const page = new DOMParser().parseFromString(await response.text(), "text/html");
		if (response.ok) return page;
		for (const link of page.querySelectorAll(".problem a")) link.remove();
		const problems = [...page.querySelectorAll(".problem")].map((p) => p.textContent.trim());
		return `The refresh has failed. ${problems.join(" ") || `The status is ${response.status}.`} Trying again.`;
	} catch {
		return "Connection lost. Trying again.";
	}
}

/**
 * Lets a button start and stop the polling. A failure does not stop it, and a hidden tab pauses it.
 * @param {object} options
 * @param {HTMLButtonElement} options.button
 * @param {{start: string, stop: string}} options.labels of the button
 * @param {number} options.interval in ms
 * @param {boolean} options.running at first
 * @param {() => string} options.address
 * @param {(page: Document) => void} options.show
 */
export function poll({ button, labels, interval, running, address, show }) {
	const banner = document.createElement("p"), reason = document.createElement("strong"), age = document.createElement("span");
	banner.className = "problem stale";
	reason.role = "alert"; // without the age, which a screen reader would repeat
	banner.append(reason, " ", age);

	let loadedAt = Date.now(), askedAt = loadedAt, waiting = false, failure = "";
	const report = () => {
		const elapsed = Date.now() - loadedAt, seconds = Math.round(elapsed / 1000);
		const late = elapsed > interval + grace ? "Waiting for the console." : "";
		const text = running ? failure || late : "Auto-refresh is stopped.";
		if (!text) return banner.remove();
		if (reason.textContent !== text) reason.textContent = text;
		age.textContent = `This page is ${seconds < 120 ? `${seconds} s` : `${Math.floor(seconds / 60)} min`} old.`;
		if (!banner.isConnected) document.querySelector("main").prepend(banner);
	};
	const tick = async () => {
		report();
		if (!running || waiting || document.hidden || Date.now() - askedAt < interval) return;
		waiting = true;
		const page = await load(address());
		waiting = false;
		askedAt = Date.now();
		if (!running) return;
		failure = typeof page === "string" ? page : "";
		if (typeof page !== "string") {
			show(page);
			loadedAt = askedAt;
		}
		report();
	};

	let timer = running ? setInterval(tick, 1000) : 0;
	button.type = "button";
	button.textContent = running ? labels.stop : labels.start;
	button.addEventListener("click", () => {
		running = !running;
		button.textContent = running ? labels.stop : labels.start;
		askedAt = 0;
		timer ||= setInterval(tick, 1000);
		tick();
	});
}
