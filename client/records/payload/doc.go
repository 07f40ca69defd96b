// Package payload decodes the bytes of a key or value for display.
//
// A record does not say how it was encoded, so Show detects the format: a schema registry's wire
// format, Avro with its own schema, JSON, text, or a number. Anything else is shown as bytes. The
// input comes from any producer, so every decoder has limits. Input that a decoder rejects is also
// shown as bytes, with the reason.
package payload
