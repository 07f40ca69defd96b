package registry

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"

	"kserver/schema"
	"kserver/schema/catalog"
	"kserver/schema/format"
)

const (
	// maxSchemaBody limits a body with a schema, and leaves room for escapes. maxBody limits the others.
	maxSchemaBody = 4 * format.MaxTextBytes
	maxBody       = 256 << 10
	// firstRead is the most that is allocated for a body before any of it has arrived.
	firstRead = 4 << 10
	// maxSettings limits the fields of a config. There are about a dozen settings.
	maxSettings = 64
	// itemBytes is about the memory of a decoded reference or setting, apart from its text.
	itemBytes = 64
)

// decodeBody sets r.input.
func (r *request) decodeBody(hr *http.Request) error {
	body, err := r.readBody(hr, r.route.maxBody)
	hr.Trailer = nil // nothing counts its memory
	if err != nil {
		return err
	}
	return r.inSlot(parsing, func() error {
		if err := r.route.decode(r, body); err != nil {
			return err
		}
		r.inputBytes = len(body) + itemBytes*(len(r.schema.References)+len(r.config))
		return r.hold(r.inputBytes)
	})
}

// readBody reserves memory as the bytes arrive: announcing a length reserves nothing.
func (r *request) readBody(hr *http.Request, limit int) (body []byte, _ error) {
	tooLarge := func() error {
		return refusal(http.StatusRequestEntityTooLarge, "The body is larger than %d bytes.", limit)
	}
	most := limit + 1 // one more, so that the end is seen without growing
	if hr.ContentLength > int64(limit) {
		return nil, tooLarge()
	} else if hr.ContentLength >= 0 {
		most = int(hr.ContentLength) + 1
	}
	for len(body) < most {
		if len(body) == cap(body) {
			size := min(max(firstRead, 2*len(body)), most)
			if err := r.hold(size); err != nil {
				return nil, err
			}
			body = append(make([]byte, 0, size), body...)
		}
		n, err := hr.Body.Read(body[len(body):cap(body)])
		body = body[:len(body)+n]
		if errors.Is(err, io.EOF) && len(body) <= limit {
			return body, nil
		} else if err != nil && !errors.Is(err, io.EOF) {
			return nil, refusal(http.StatusBadRequest, "The body could not be read: %v.", err)
		}
	}
	return nil, tooLarge()
}

// decodeJSON ignores unknown fields and the content type. The web server refuses forms from other sites.
func decodeJSON(body []byte, into any) error {
	if isNull(bytes.TrimSpace(body)) {
		return refusal(http.StatusUnprocessableEntity, "The request needs a JSON object as its body.")
	}
	if err := format.CheckUnicode(body); err != nil {
		return refusal(http.StatusBadRequest, "The body is not valid JSON: %v.", err)
	}
	err := json.Unmarshal(body, into)
	if refused, ok := errors.AsType[*catalog.Error](err); ok {
		return refused
	} else if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		if wrong.Field == "" {
			return refusal(http.StatusBadRequest, "The body must be a JSON object.")
		}
		return refusal(http.StatusBadRequest, "The field %s cannot be a JSON %.100s.", wrong.Field, wrong.Value)
	} else if err != nil {
		return refusal(http.StatusBadRequest, "The body is not valid JSON: %v.", err)
	}
	return nil
}

func isNull(value []byte) bool { return len(value) == 0 || string(value) == "null" }

// number is an integer that may be in quotes, as Confluent's registry allows.
type number int32

func (n *number) UnmarshalJSON(value []byte) error {
	if digits := bytes.Trim(value, `"`); len(digits) < len(value) && json.Unmarshal(digits, (*int32)(n)) == nil {
		return nil
	}
	return json.Unmarshal(value, (*int32)(n))
}

type referenceBody struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version number `json:"version"`
}

// referenceList counts its elements before it allocates them.
type referenceList []referenceBody

func (l *referenceList) UnmarshalJSON(value []byte) error {
	var count []struct{}
	if _ = json.Unmarshal(value, &count); len(count) > format.MaxDependencies { // the second pass reports errors
		return refusal(catalog.InvalidSchema, "The schema has more than %d references.", format.MaxDependencies)
	}
	return json.Unmarshal(value, (*[]referenceBody)(l))
}

func decodeSchema(r *request, body []byte) error {
	var b struct {
		Schema             string          `json:"schema"`
		Type               string          `json:"schemaType"`
		References         referenceList   `json:"references"`
		Metadata           json.RawMessage `json:"metadata"`
		RuleSet            json.RawMessage `json:"ruleSet"`
		ID                 number          `json:"id"`
		GUID               string          `json:"guid"`
		Version            number          `json:"version"`
		SchemaTagsToAdd    []struct{}      `json:"schemaTagsToAdd"`
		SchemaTagsToRemove []struct{}      `json:"schemaTagsToRemove"`
		PropagateTags      bool            `json:"propagateSchemaTags"`
	}
	if err := decodeJSON(body, &b); err != nil {
		return err
	}
	if len(b.SchemaTagsToAdd)+len(b.SchemaTagsToRemove) > 0 {
		return refusal(catalog.InvalidSchema, "Editing tags is not supported: write the tags into the schema.")
	}
	r.schema = catalog.Request{
		Type: schema.Type(b.Type), Text: b.Schema,
		ID: int32(b.ID), GUID: b.GUID, Version: int32(b.Version), Normalize: r.flags.normalize, PropagateTags: b.PropagateTags,
		CountsMaps: r.flags.countsMaps,
	}
	for _, to := range b.References {
		r.schema.References = append(r.schema.References, schema.Reference{Name: to.Name, Subject: to.Subject, Version: int32(to.Version)})
	}
	if !isNull(b.Metadata) {
		r.schema.Metadata = b.Metadata
	}
	if !isNull(b.RuleSet) {
		r.schema.RuleSet = b.RuleSet
	}
	return nil
}

func decodeConfig(r *request, body []byte) error {
	if hasMoreFields(body, maxSettings) {
		return refusal(catalog.InvalidConfig, "The request has more than %d settings.", maxSettings)
	}
	return decodeJSON(body, &r.config)
}

// hasMoreFields reports whether a text begins with a JSON object of more than limit fields.
func hasMoreFields(text []byte, limit int) bool {
	decoder := json.NewDecoder(bytes.NewReader(text))
	if first, _ := decoder.Token(); first != json.Delim('{') {
		return false
	}
	var value json.RawMessage
	for range limit {
		if _, err := decoder.Token(); err != nil || decoder.Decode(&value) != nil {
			return false
		}
	}
	return decoder.More()
}

func decodeMode(r *request, body []byte) error {
	var b modeBody
	err := decodeJSON(body, &b)
	r.mode = catalog.Mode(strings.ToUpper(string(b.Mode)))
	return err
}

func decodeMaxID(r *request, body []byte) error {
	var b maxIDBody
	if err := decodeJSON(body, &b); err != nil {
		return err
	}
	if r.maxID = b.MaxID; r.maxID < 1 {
		return refusal(http.StatusUnprocessableEntity, "The field maxId must be a positive number.")
	}
	return nil
}
