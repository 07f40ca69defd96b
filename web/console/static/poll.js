// @ts-check
// Fetches a page again and again, and shows a banner with the age of the data whenever that is not current.

/** A request that takes longer than this many ms has failed. The console gives up on the cluster before. */
const timeout = 20_000;

/** Data is old if its refresh is late by this many ms. */
const grace = 10_000;

const node = document.body.dataset.node;
const thisConsole = `the console${node ? ` of ${node}` : ""} at ${location.host}`;
const remedy = "Check that the node runs, and your tunnel or proxy if you use one, or open the console of another node.";

/**
 * @param {string} address
 * @param {boolean} showsErrors
 * @returns {Promise<Document | string>} the page, or why there is none
 */
async function load(address, showsErrors) {
	try {
		const response = await fetch(address, { headers: { "Kserver-Live": "yes" }, signal: AbortSignal.timeout(timeout) });
		if (response.redirected) return "The session has ended. Reload the page to log in.";
		const page = new DOMParser().parseFromString(await response.text(), "text/html");
		if (!page.getElementById("content")) return `Status ${response.status} from ${thisConsole}. ${remedy} Trying again.`;
		if (response.ok || showsErrors) return page;
		for (const link of page.querySelectorAll(".problem a")) link.remove();
		const problems = [...page.querySelectorAll(".problem")].map((p) => p.textContent.trim());
		return `The refresh has failed. ${problems.join(" ")} Trying again.`;
	} catch {
		return `Connection lost to ${thisConsole}. ${remedy} Trying again.`;
	}
}

/**
 * Lets a button start and stop the polling. A failure does not stop it, and a hidden tab pauses it.
 * @param {object} options
 * @param {HTMLButtonElement} options.button
 * @param {{start: string, stop: string}} options.labels of the button
 * @param {number} options.interval in ms
 * @param {boolean} options.running at first
 * @param {boolean} [options.showsErrors] passes the console's error pages to show, instead of reporting them in the banner
 * @param {() => string} options.address
 * @param {(page: Document) => boolean | void} options.show returns true to end the polling for good
 */
export function poll({ button, labels, interval, running, showsErrors = false, address, show }) {
	const banner = document.createElement("p"), reason = document.createElement("strong"), age = document.createElement("span");
	banner.className = "problem stale";
	reason.role = "alert"; // without the age, which a screen reader would repeat
	banner.append(reason, " ", age);

	let loadedAt = Date.now(), askedAt = loadedAt, waiting = false, failure = "";
	const report = () => {
		const elapsed = Date.now() - loadedAt, seconds = Math.round(elapsed / 1000);
		const late = elapsed > interval + grace ? `Waiting for ${thisConsole}.` : "";
		const text = running ? failure || late : "Auto-refresh is stopped.";
		if (!text) return banner.remove();
		if (reason.textContent !== text) reason.textContent = text;
		age.textContent = `This page is ${seconds < 120 ? `${seconds} s` : `${Math.floor(seconds / 60)} min`} old.`;
		if (!banner.isConnected) document.querySelector("main").prepend(banner);
	};
	const end = () => {
		clearInterval(timer);
		banner.remove();
		button.remove();
	};
	const tick = async () => {
		report();
		if (!running || waiting || document.hidden || Date.now() - askedAt < interval) return;
		waiting = true;
		const page = await load(address(), showsErrors);
		waiting = false;
		askedAt = Date.now();
		if (!running) return;
		failure = typeof page === "string" ? page : "";
		if (typeof page !== "string") {
			if (show(page)) return end();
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
