// Package rules has only tests, which check the structure of the module: which package may import which,
// where unsafe and the Kafka client library may be used, that every package has a package comment, and that
// ARCHITECTURE.md names each part of the product. The tests find the packages with go list, so they
// also cover new ones.
package rules
