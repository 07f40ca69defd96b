// Package payload says what the bytes of a key or value mean, for people who look at them.
//
// Nothing in a record says how it was written, so Show looks at the bytes: a schema of a registry that they name, Avro with a
// schema of its own, JSON, text, a number. What is none of it is shown as bytes. Whoever can write records decides what is read
// here. So every decoder has bounds, and what it refuses is shown as bytes too, with the reason.
package payload
