// Package catalog is the state of the schema registry: subjects with their versions, ids, and settings. It is
// pure: it has no I/O and no clock, and only records of the topic _schemas change it (Apply).
//
// A query reads the state. A plan, such as Register, also only reads: it returns its result and the records that
// bring it about, which are valid only if no other record is applied first. Every prefix of a plan's records
// leaves a valid state, so a plan that does not fit in one batch can be written in several. Queries and plans fail
// with an *Error, unless they are interrupted.
//
// Any number of goroutines may use a Catalog that is no longer changed. Clone gives a copy to change in constant
// time, so readers need no lock.
//
// A subject is "name" in the default context and ":.context:name" in any other. Each context has its own ids and
// settings. Where a setting is meant, "" stands for the default context and ":.context:" for another.
//
// Departures from Confluent's registry:
//
//   - The highest id of a context survives a hard delete, in a NOOP record that other registries skip.
//   - Another NOOP record reserves ids in all contexts, after the log has lost its last records.
//   - A schema gets another GUID if a different schema has the usual one.
//   - An import cannot replace a version with another schema. It accepts a schema that does not parse.
//   - With normalization, a schema is also found if it was stored without.
//   - A subject inherits each setting that it does not have, even if it has others.
//   - A schema that a subject already has is not validated as a new one.
//   - validateFields, validateRules and aliasForDeks cannot be turned on. They are kept if a topic has them.
package catalog
