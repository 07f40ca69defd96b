// Package broker starts, stops and kills broker processes for the tests, singly or as a cluster: kserver
// from its binary, or Apache Kafka from the jars that package tools resolves. A node that began as Apache
// Kafka can change to kserver and back, with the same server.properties.
//
// A Broker owns a directory and a port. Both stay the same across restarts, so clients can reconnect. Its
// process is a [testkit.Process], which is killed if the test dies. A Broker is not safe for concurrent use.
package broker
