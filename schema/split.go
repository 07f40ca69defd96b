package schema

import "slices"

// Split separates a key or a value into the ID of its schema and the payload for format.Schema.ToJSON.
// header is the value of the record's last KeyHeader or ValueHeader, or nil if it has none. As in
// Confluent's deserializers, a header takes precedence over a prefix.
func Split(header, data []byte) (id ID, payload []byte, ok bool) {
	if data == nil {
		return id, nil, false
	}
	if header == nil {
		return CutID(data)
	}
	id, indexes, ok := CutID(header)
	if len(indexes) > 0 { // Protobuf's message indexes move into the header with the ID
		data = slices.Concat(indexes, data)
	}
	return id, data, ok
}
