// @ts-check
// Starts the test image with Testcontainers for Node, in both of its modes, with and without SASL.
// The argument is the directory with the broker's certificate.
const { execFileSync } = require("node:child_process");
const { readFileSync } = require("node:fs");
const { KafkaContainer } = require("@testcontainers/kafka");

/**
 * @param {KafkaContainer} container
 * @param {number} port
 * @param {string[]} flags
 * @returns {Promise<void>}
 */
async function check(container, port, ...flags) {
  const started = await container.withStartupTimeout(60_000).start();
  // This version of the module does not wait for the broker, and relies on the retries of clients.
  await started.exec(["cub", "kafka-ready", "1", "60"]);
  execFileSync("./round-trip.sh", [`${started.getHost()}:${started.getMappedPort(port)}`, ...flags], {
    stdio: "inherit",
    env: { ...process.env, KSERVER_PASSWORD: "secret" },
  });
  await started.stop();
}

/**
 * @param {string} dir
 * @returns {Promise<void>}
 */
async function main(dir) {
  for (const image of ["kserver-test:1.2.3", "kserver-test:8.0.0"]) {
    await check(new KafkaContainer(image), 9093);
    const secured = new KafkaContainer(image).withSaslSslListener({
      port: 9096,
      sasl: { mechanism: "SCRAM-SHA-512", user: { name: "alice", password: "secret" } },
      keystore: { content: readFileSync(`${dir}/broker.pfx`), passphrase: "secret" },
    });
    await check(secured, 9096, "--tls-ca", `${dir}/broker.pem`, "--sasl", "scram-sha-512", "--user", "alice");
  }
}

main(process.argv[2]);
