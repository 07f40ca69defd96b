// Package wire speaks the Kafka protocol over one TCP or TLS connection, without a client library.
//
// Requests and responses are kmsg messages. A response is accepted only if re-encoding it gives the same
// bytes, so an extra byte or a wrongly encoded field is an error. The package also builds record batches
// field by field, including invalid ones.
//
// A Conn is not safe for concurrent use. To pipeline requests, call Send several times before Receive.
package wire
