// Package recordtext converts between records and text, for consume, produce and the console.
//
// It knows neither brokers nor flags. Reader parses records from a stream of lines or JSON. Formatter
// prints a record with a format like kcat's. AppendJSON prints a record as one line of JSON, which a
// Reader parses back without loss.
//
// The types of this package are not safe for concurrent use.
package recordtext
