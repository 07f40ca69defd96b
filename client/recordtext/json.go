package recordtext

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/schema/format"
)

// jsonRecord is a record read from JSON. Bytes that are not UTF-8 are in the Base64 fields, which
// override the plain ones.
type jsonRecord struct {
	Topic     string `json:"topic"`
	Partition *int32 `json:"partition"`
	Offset    *int64 `json:"offset"`
	// Timestamp is in milliseconds since 1970, or a date for ParseDate.
	Timestamp   json.RawMessage `json:"timestamp"`
	Key         json.RawMessage `json:"key"`
	KeyBase64   []byte          `json:"key_base64"`
	Value       json.RawMessage `json:"value"`
	ValueBase64 []byte          `json:"value_base64"`
	Headers     json.RawMessage `json:"headers"`
	// KeySchema and ValueSchema are the fields of Decoded.
	KeySchema   string `json:"key_schema"`
	ValueSchema string `json:"value_schema"`
}

type jsonHeader struct {
	Key         string          `json:"key"`
	Value       json.RawMessage `json:"value"`
	ValueBase64 []byte          `json:"value_base64"`
}

// AppendJSON appends the record as one line of JSON, including the newline.
func AppendJSON(dst []byte, r *kgo.Record) ([]byte, error) { return Decoded{}.AppendJSON(dst, r) }

// Decoded holds the ids or GUIDs of the schemas with which a record's key and value were converted to
// JSON. An empty field means that the bytes are the record's own.
type Decoded struct{ Key, Value string }

// AppendJSON is like the function AppendJSON, but a decoded key or value is JSON instead of a string.
func (d Decoded) AppendJSON(dst []byte, r *kgo.Record) ([]byte, error) {
	dst = append(dst, `{"topic":`...)
	dst, err := appendString(dst, []byte(r.Topic))
	if err != nil {
		return dst, err
	}
	dst = strconv.AppendInt(append(dst, `,"partition":`...), int64(r.Partition), 10)
	dst = strconv.AppendInt(append(dst, `,"offset":`...), r.Offset, 10)
	dst = strconv.AppendInt(append(dst, `,"timestamp":`...), r.Timestamp.UnixMilli(), 10)
	if dst, err = appendPart(append(dst, ','), "key", r.Key, d.Key); err != nil {
		return dst, err
	}
	if dst, err = appendPart(append(dst, ','), "value", r.Value, d.Value); err != nil {
		return dst, err
	}
	for i, h := range r.Headers {
		dst = append(dst, ',')
		if i == 0 {
			dst = append(dst, `"headers":[`...)
		}
		if dst, err = appendString(append(dst, `{"key":`...), []byte(h.Key)); err != nil {
			return dst, err
		}
		if dst, err = appendField(append(dst, ','), "value", h.Value); err != nil {
			return dst, err
		}
		dst = append(dst, '}')
	}
	if len(r.Headers) > 0 {
		dst = append(dst, ']')
	}
	return append(dst, "}\n"...), nil
}

// appendPart adds a key or value. If it has a schema, it is JSON, and the schema's id follows it.
func appendPart(dst []byte, name string, b []byte, schema string) ([]byte, error) {
	if schema == "" {
		return appendField(dst, name, b)
	}
	return fmt.Appendf(dst, `"%s":%s,"%s_schema":"%s"`, name, b, name, schema), nil
}

// appendField adds "name":null, "name":"text", or "name_base64":"..." for bytes that are not UTF-8.
func appendField(dst []byte, name string, b []byte) ([]byte, error) {
	dst = append(append(dst, '"'), name...)
	switch {
	case b == nil:
		return append(dst, `":null`...), nil
	case !utf8.Valid(b):
		dst = base64.StdEncoding.AppendEncode(append(dst, `_base64":"`...), b)
		return append(dst, '"'), nil
	}
	return appendString(append(dst, `":`...), b)
}

// appendString appends text as a JSON string. Most text needs no escaping, and bypasses package json.
func appendString(dst, text []byte) ([]byte, error) {
	for _, c := range text {
		if c < ' ' || c > '~' || c == '"' || c == '\\' {
			quoted, err := marshal(string(text))
			return append(dst, quoted...), err
		}
	}
	dst = append(append(dst, '"'), text...)
	return append(dst, '"'), nil
}

// marshal is json.Marshal without the HTML escaping of <, > and &.
func marshal(v any) ([]byte, error) {
	var out bytes.Buffer
	enc := json.NewEncoder(&out)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return nil, err
	}
	return bytes.TrimSuffix(out.Bytes(), []byte("\n")), nil
}

// ParseJSON parses one JSON object with the optional fields key, value, headers and timestamp.
//
// A string as key or value means its bytes, null or a missing field means null, and any other JSON
// means its own text. Headers are a list of {"key":..., "value":...}, or an object. Topic, partition
// and offset are accepted, so that the output of AppendJSON can be parsed; see Input.Place.
func ParseJSON(text []byte) (*kgo.Record, error) { return Input{}.parseJSON(text) }

func (in Input) parseJSON(text []byte) (*kgo.Record, error) {
	switch {
	case !bytes.HasPrefix(text, []byte("{")):
		return nil, fmt.Errorf(`%s is no record, which is an object such as {"key":"k","value":"v"}`, clip(text))
	case !utf8.Valid(text): // package json would replace the invalid bytes
		return nil, errors.New("the text is not UTF-8; iconv can convert it")
	}
	var j jsonRecord
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&j); err != nil {
		return nil, fmt.Errorf("%w; a record has key, value, headers and timestamp", err)
	}
	var r kgo.Record
	var err error
	if r.Key, err = decodePart(j.Key, j.KeyBase64, j.KeySchema, in.JSONKeys); err != nil {
		return nil, fmt.Errorf("key: %w", err)
	}
	if r.Value, err = decodePart(j.Value, j.ValueBase64, j.ValueSchema, in.JSONValues); err != nil {
		return nil, fmt.Errorf("value: %w", err)
	}
	if r.Timestamp, err = decodeTimestamp(j.Timestamp, j.Offset != nil); err != nil {
		return nil, err
	}
	if r.Headers, err = decodeHeaders(j.Headers); err != nil {
		return nil, fmt.Errorf("headers: %w", err)
	}
	if in.Place != nil {
		if err := in.Place(&r, j.Partition); err != nil {
			return nil, err
		}
	}
	return &r, nil
}

// decodePart decodes a key or value. With asJSON, a string keeps its quotes, and a null that was decoded with
// a schema stays JSON.
func decodePart(text json.RawMessage, raw []byte, schema string, asJSON bool) ([]byte, error) {
	switch {
	case schema != "" && !asJSON:
		return nil, fmt.Errorf("it was decoded with schema %s; give a schema to encode it, or consume without decoding to copy the bytes", schema)
	case asJSON && raw == nil && len(text) > 0 && (schema != "" || string(text) != "null"):
		return text, nil
	}
	return decodeBytes(text, raw)
}

func decodeBytes(text json.RawMessage, raw []byte) ([]byte, error) {
	switch {
	case raw != nil:
		return raw, nil
	case len(text) == 0 || string(text) == "null":
		return nil, nil
	case text[0] == '"' && !bytes.Contains(text, []byte(`\`)):
		return text[1 : len(text)-1], nil
	case text[0] != '"' && !bytes.ContainsAny(text, " \t\r\n"): // it is compact
		return text, nil
	case text[0] == '"':
		var s string
		if err := cmp.Or(json.Unmarshal(text, &s), format.CheckUnicode(text)); err != nil {
			return nil, err
		}
		return []byte(s), nil
	}
	var out bytes.Buffer
	if err := json.Compact(&out, text); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// decodeTimestamp parses a timestamp. If stored is true, the record was written by AppendJSON, so the
// value is accepted even if it looks like seconds instead of milliseconds.
func decodeTimestamp(text json.RawMessage, stored bool) (time.Time, error) {
	if len(text) == 0 || string(text) == "null" {
		return time.Time{}, nil
	}
	var ms int64
	var t time.Time
	var ok bool
	if json.Unmarshal(text, &ms) == nil {
		if err := CheckMillis(ms); err != nil && !stored {
			return time.Time{}, fmt.Errorf("timestamp %w", err)
		}
		t = time.UnixMilli(ms)
	} else if t, ok = ParseDate(strings.Trim(string(text), `"`)); !ok {
		return time.Time{}, fmt.Errorf("timestamp %s is neither milliseconds since 1970 nor a date such as \"2006-01-02T15:04:05Z\"", text)
	}
	// Kafka's -1 means no timestamp. The client library counts nanoseconds in 64 bits.
	if t.UnixMilli() < -1 && !t.IsZero() || t.After(time.Unix(0, math.MaxInt64)) {
		return time.Time{}, fmt.Errorf("timestamp %s is not between the years 1970 and 2262", text)
	}
	return t, nil
}

func decodeHeaders(text json.RawMessage) ([]kgo.RecordHeader, error) {
	if len(text) == 0 || string(text) == "null" {
		return nil, nil
	}
	if err := format.CheckUnicode(text); err != nil {
		return nil, err
	}
	if text[0] == '{' {
		return decodeHeaderObject(text)
	}
	var list []jsonHeader
	if err := json.Unmarshal(text, &list); err != nil {
		return nil, err
	}
	headers := make([]kgo.RecordHeader, len(list))
	for i, h := range list {
		value, err := decodeBytes(h.Value, h.ValueBase64)
		if err != nil {
			return nil, err
		}
		headers[i] = kgo.RecordHeader{Key: h.Key, Value: value}
	}
	return headers, nil
}

// decodeHeaderObject decodes headers from a JSON object. It preserves their order, which a map would
// lose.
func decodeHeaderObject(text json.RawMessage) ([]kgo.RecordHeader, error) {
	dec := json.NewDecoder(bytes.NewReader(text))
	if _, err := dec.Token(); err != nil { // the brace
		return nil, err
	}
	var headers []kgo.RecordHeader
	for dec.More() {
		name, err := dec.Token()
		if err != nil {
			return nil, err
		}
		var raw json.RawMessage
		if err := dec.Decode(&raw); err != nil {
			return nil, err
		}
		value, err := decodeBytes(raw, nil)
		if err != nil {
			return nil, err
		}
		headers = append(headers, kgo.RecordHeader{Key: fmt.Sprint(name), Value: value})
	}
	return headers, nil
}
