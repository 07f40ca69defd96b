// Package avro compares the schema registry with Apache Avro for Java: which schemas are valid, the text
// that is stored, and the verdicts on generated pairs.
package avro
