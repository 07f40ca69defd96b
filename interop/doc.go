// Package interop tests a broker with third-party clients: franz-go, librdkafka (through
// confluent-kafka-go), sarama, kafka-go, Python and JavaScript clients, kcat, system loggers, and
// Apache Kafka's own clients and command line tools. Where a client would hide the broker's
// response, the tests send raw requests built with kmsg. If a client is not installed, its tests
// are skipped with a hint on how to install it, or fail if INTEROP_REQUIRE_ALL is set, as in run.sh.
//
// The package is a separate module, so that building kserver never needs these clients. From the
// main module it imports only internal/testkit, for processes and ports. Everything else goes
// through a socket, and the same tests run on any broker.
// Apache Kafka 4.4 is the oracle: a test that fails there is wrong. An assertion whose expected
// value was observed on Kafka says so in its comment.
//
// The environment selects the broker:
//
//	KSERVER_ENDPOINT=host:port   a running broker (BROKERS is read too); tests that restart a broker are skipped
//	KSERVER_BINARY=path          kserver itself, started by the tests; KSERVER_IO_BACKEND chooses its back-end
//	INTEROP_SERVER=apache        Apache Kafka from Maven Central, started by the tests
//	(nothing)                    kserver, built from this repository
//
// The sub-packages are broker (starts, stops and kills broker processes), wire (a raw connection,
// strict decoding, hand-built record batches), tools (finds and runs programs) and differential
// (compares responses with those recorded from Apache Kafka).
package interop
