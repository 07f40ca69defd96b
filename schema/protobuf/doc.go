// Package protobuf implements format.Schema for Protocol Buffers: proto2, proto3 and edition 2023.
//
// A schema arrives as .proto text or as a FileDescriptorProto in base64. Both are compiled to a
// descriptor, and the stored text is printed from that descriptor, so that both find the same schema:
//
//	text or base64 -> decode -> check limits -> link -> descriptor -> print -> Text, Normalized
//
// The parser and the linker of protocompile are called directly. Its Compiler would start goroutines, and
// load all the standard imports when the program starts. Imports come from the dependencies or from
// builtin.txt, never from a file.
//
// # Message indexes
//
// A record names its message by its position in the descriptor, where the entry of each map field counts as
// a nested message. Printing keeps these positions. So a message that is declared before a map field stays
// there, although Confluent would move it to the end.
//
// Confluent's Java and JavaScript readers do not count a map field in that way. They can miss a record's
// message if it is nested, and declared after a map field of its parent. To write map entries as messages would
// help the Java reader, but protoc and the Go reader refuse such text for all of its messages.
//
// # Differences from Confluent's rules
//
// Check also refuses these changes, because the reader would lose or reject data:
//   - between a repeated number and one without a label;
//   - a string, bytes or message field that becomes required;
//   - changes in a group, and in a file that a schema without messages imports publicly.
package protobuf
