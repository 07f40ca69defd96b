// Package avro decodes Avro data into JSON for display.
//
// It converts bytes directly to text, without intermediate values, because the producer controls how
// many values there are: a few bytes can encode an array of any length. So Schema.JSON needs no more
// memory than its text limit. Fields keep their order, and numbers keep all their digits. General Avro
// libraries guarantee neither.
package avro
