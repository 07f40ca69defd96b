// Package avro turns what Avro has written into JSON, for people who look at it.
//
// It goes from bytes to text without values in between, because whoever writes a record decides how many there are: a byte may
// stand for a record, and a few bytes for an array of any length. So Schema.JSON needs no more memory than the text it may make.
// Fields keep their order, and numbers all their digits. Libraries for programs that want values have neither.
package avro
