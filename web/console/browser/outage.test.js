// A page that is opened during an outage recovers by itself.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";

import { open } from "./frame.js";

/** @type {Awaited<ReturnType<typeof open>>} */
let site;
let home = "";

before(async () => {
	home = await mkdtemp(join(tmpdir(), "kserver-second-"));
	site = await open({
		"node.id": "1", "process.roles": "broker,controller", "controller.listener.names": "CONTROLLER",
		listeners: "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "balancer.enable": "false",
	});
});
after(async () => {
	await site.close();
	await rm(home, { recursive: true });
});

/** Starts a second broker, and returns a function that stops it. */
async function startSecond() {
	const [{ host, port }] = JSON.parse(await site.kserver("cluster", "controllers", "--output=json"));
	const broker = spawn(process.env.KSERVER_BINARY ?? "", [
		"--node.id=2", "--process.roles=broker", "--controller.listener.names=CONTROLLER", "--listeners=PLAINTEXT://127.0.0.1:0",
		`--controller.quorum.bootstrap.servers=${host}:${port}`, `--log.dirs=${home}`, "--controlled.shutdown.enable=false",
	], { stdio: ["ignore", "pipe", "inherit"] });
	const ended = once(broker, "exit");
	await Promise.race([once(broker.stdout, "data"), ended]);
	return async () => {
		broker.kill();
		await ended;
	};
}

test("error pages recover when the broker is back", async () => {
	let stop = await startSecond();
	try {
		await site.kserver("topic", "create", "far", "--partitions", "1", "--replicas", "1");
		await site.kserver("partition", "reassign", "far", "--to", "2");
		await site.kserver("produce", "far", "--value", "still here");
		await site.kserver("topic", "create", "half", "--partitions", "2", "--replicas", "1");
		for (const partition of [0, 1]) await site.kserver("partition", "reassign", "half", "-p", `${partition}`, "--to", `${partition + 1}`);
		await site.kserver("produce", "half", "-p", "1", "--value", "was away");
		await stop();
		const [messages, settings] = await Promise.all(["/messages?topic=far", "/broker/settings?id=2"].map(site.visit));
		for (const page of [messages, settings]) assert.equal(await page.locator("h1").innerText(), "Error");
		assert.doesNotMatch(await messages.getByRole("alert").innerText(), /--/);
		const [half, used] = await Promise.all([0, 1].map(() => site.visit("/messages?topic=half&text=away")));
		for (const page of [half, used]) await page.getByText("without a leader could not be read").waitFor();
		const probe = await half.waitForRequest((request) => "kserver-live" in request.headers());
		assert.doesNotMatch(probe.url(), /text=/, "the search is repeated");
		await used.getByLabel("Text").fill("half a wo");
		stop = await startSecond();
		await half.getByText("was away").waitFor();
		await used.getByText("The outage is over").waitFor();
		assert.equal(await used.getByLabel("Text").inputValue(), "half a wo");
		assert.equal(await used.getByRole("button", { name: "Stop auto-refresh" }).count(), 0);
		await messages.getByText("still here").waitFor();
		await messages.getByRole("button", { name: "Show new messages" }).waitFor(); // its scripts run
		await settings.getByRole("heading", { name: "Broker 2" }).waitFor();
		for (const page of [messages, settings, half, used]) await page.close();
	} finally {
		await stop();
	}
});

test("a page that has recovered is live", async () => {
	const page = await site.visit("/topic?name=later");
	await site.inspect(page, "error");
	await site.kserver("topic", "create", "later", "--partitions", "1", "--replicas", "1");
	await page.getByRole("heading", { name: "later" }).waitFor();
	await page.locator("[data-live]").waitFor();
	assert.match(await page.title(), /^later/);
	await page.close();
});

test("a page does not recover at the cost of typed text", async () => {
	const page = await site.context.newPage();
	await page.route("**/topic/create", async (route) => {
		const response = await route.fetch();
		await route.fulfill({ response, body: (await response.text()).replace('id="content"', 'id="content" data-failed') });
	}, { times: 1 });
	await page.clock.install();
	await page.clock.pauseAt(Date.now() + 60_000); // no refresh before the text is typed
	await page.goto(site.url + "/topic/create");
	await page.getByRole("textbox").first().fill("half a na");
	await page.clock.resume();
	await page.getByRole("button", { name: "Stop auto-refresh" }).waitFor({ state: "detached" }); // the error has passed
	assert.equal(await page.getByRole("textbox").first().inputValue(), "half a na");
	await page.close();
});
