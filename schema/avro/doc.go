// Package avro parses Avro schemas, compares them, and converts Avro data to and from JSON.
//
// The reference is Apache Avro for Java, because Confluent's registry is built on it: the stored text is
// that of Schema.toString, and verdicts are those of SchemaCompatibility. The interop suite compares both
// with the real library.
//
// The library twmb/avro judges the structure of a schema. The package has a model of its own, because the
// stored text needs the order of properties, and because stored schemas may have defaults and logical
// types that the library refuses.
//
// The decoder converts bytes directly to text, without intermediate values, because the producer controls
// how many values there are: a few bytes can encode an array of any length. So it needs no more memory
// than its text limit. Fields keep their order, and numbers keep all their digits.
//
// Departures from Java 1.12:
//   - {"type":"Name"} and ".Name" refer to a named type, as in earlier versions. Namespaces may have any characters.
//   - The stored text keeps the dot of an alias without a namespace, which Java loses.
//   - A verdict on recursive types never relies on an assumption that turned out to be false.
//   - A value must keep its meaning, which Java ignores; see meaning.go.
//   - Names, nesting and the work of a comparison are limited.
package avro
