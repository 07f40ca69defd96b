// Package protobuf implements format.Schema for Protocol Buffers: proto2, proto3 and edition 2023.
//
// A schema arrives as .proto text or as a FileDescriptorProto in base64. Both are compiled to a
// descriptor, and the stored text is printed from that descriptor, so that both find the same schema:
//
//	text or base64 -> decode -> check limits -> link -> descriptor -> print -> Text, Normalized
//
// The parser and the linker of protocompile are called directly. Its Compiler would start goroutines, and
// load all the standard imports when the program starts. Imports come from the dependencies,
// builtin.txt or validate.go, never from a file.
//
// # Message indexes
//
// A record names its message by its position in the descriptor, where a map or a group implies a nested message.
// Parsers of text disagree on that: protoc counts an implied message where its field is, and Confluent's Java client
// does not count it. Confluent writes a map's entry as a message, but protoc and the Go client refuse such text.
//
// So the printed text of a descriptor, or of text with Confluent's entries, declares the messages of a scope before
// its maps and groups, and an empty message takes the index of each implied one that came earlier. All parsers agree on that text:
//
//	message M { map<string, string> tags = 1; message Line {} }
//	message M { message IndexPlaceholder_0 {} message Line {} map<string, string> tags = 1; }
//
// Both compile to the same descriptor, which has no placeholders. Text of the first kind keeps its order. It does not tell how its
// sender counts: Confluent's Go client and Maven plugin print all nested messages last, wherever the file had them.
//
// # Dialects
//
// The compiler accepts what Confluent's programs write, although protoc does not. It also reads what Karapace has
// stored, but Validate refuses those mistakes in a new schema. See dialect.go and escape.go.
//
// # Differences from Confluent's rules
//
// Check also refuses these changes, because the reader would lose or reject data:
//   - between a repeated number and one without a label;
//   - a string, bytes or message field that becomes required;
//   - changes in a group, and in a file that a schema without messages imports publicly.
package protobuf
