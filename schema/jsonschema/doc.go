// Package jsonschema implements format.Schema for JSON Schema, drafts 4 to 2020-12. A schema without $schema
// is of draft 7.
//
// The library santhosh-tekuri/jsonschema checks a text against its meta-schema and resolves its references,
// through a loader that knows only the schema's dependencies (loader.go, prepare.go). Its result becomes a graph of
// nodes, which is the same for all drafts (build.go). Validation (validate.go) and compatibility (check*.go)
// work on that graph, with a budget of steps (job.go).
//
// Patterns are compiled as RE2 (pattern.go), and run within the same budget (match.go). One that needs more,
// such as lookahead, is stored and compared by its text, and FromJSON refuses a value that depends on it.
//
// # Compatibility
//
// A reader is compatible if it provably accepts every value that the writer accepts. The writer is
// represented as a set of values (writer.go), and each keyword of the reader is checked against that set. If
// that fails, the set is divided into cases by the writer's anyOf, oneOf and if. What cannot be proven, such
// as that one pattern includes another, is incompatible. Annotations and unknown keywords play no part.
//
// These changes are accepted as Confluent accepts them, although a validator may reject the writer's data:
//
//   - The reader requires a property for which it has a default. Deserializers fill in defaults.
//   - The branches of the reader's oneOf overlap for objects, as open objects always do in theory. They
//     usually stand for different kinds of records. The change is refused if all values of one of the
//     writer's branches match two branches.
//   - The type changes where both schemas have "connect.type": "bytes".
//   - The writer has the reader's format, but in a draft in which format is only an annotation.
//   - With the policy LENIENT: an optional property, or one with a default, is added to an open object; a
//     property is removed from a closed one; additionalProperties or unevaluatedProperties is added.
//
// Confluent accepts the following changes. They are refused here, because the reader rejects valid data:
//
//   - A oneOf gets branches that overlap for other types than object, such as integer and number.
//   - required gets a name that is not among the properties.
//   - "type" is added to a schema that had only the keywords of that type.
//   - A property is added that matches none of the writer's patternProperties, and the object is open.
//   - A keyword that Confluent does not compare becomes stricter. These have errorTypes of our own:
//     FORMAT_ADDED and FORMAT_CHANGED (for the formats that drafts 4 to 7 assert), PATTERN_PROPERTY_ADDED,
//     PROPERTY_NAMES_ADDED, CONTAINS_ADDED, CONTAINS_CHANGED, CONDITION_ADDED and CONDITION_CHANGED.
//
// Confluent compares the structure of schemas, and so refuses some changes that lose no value, such as a
// new "minLength": 0, or anyOf in place of a list of types. Those are accepted here.
package jsonschema
