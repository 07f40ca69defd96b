// Package recordtext converts between records and text, for consume, produce and the console.
//
// It knows neither brokers nor flags. Reader parses records from a stream of lines or JSON. Formatter
// prints a record with a format like kcat's. AppendJSON prints a record as one line of JSON, which a
// Reader parses back without loss.
//
// It knows neither brokers nor flags. Reader takes records out of a stream of lines, plain or JSON; Formatter
// prints a record by a format with percent signs in the manner of kcat; AppendJSON prints it as one line of JSON,
// which a JSON Reader takes back without loss.
//
// None of the types may be used by several goroutines at once.
package recordtext
