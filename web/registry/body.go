package registry

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"

	"kserver/schema"
	"kserver/schema/catalog"
	"kserver/schema/format"
)

const (
	// maxSchemaBody limits a body with a schema, and leaves room for escapes. maxBody limits the others.
	maxSchemaBody = 4 * format.MaxTextBytes
	maxBody       = 256 << 10
	// maxBodyBytes limits the bodies of all requests together. The first smallBody bytes of each are
	// not counted, so that ordinary requests are served while large ones are refused.
	maxBodyBytes = 64 << 20
	smallBody    = 16 << 10
)

// bodyBudget counts the memory of bodies as their bytes arrive: announcing a length reserves nothing.
type bodyBudget struct{ used atomic.Int64 }

// read returns a body of at most limit bytes. The caller must call release, even after an error.
func (b *bodyBudget) read(hr *http.Request, limit int64) (body []byte, release func(), err error) {
	var counted int64
	release = func() { b.used.Add(-counted) }
	size := hr.ContentLength
	if size < 0 || size > smallBody {
		size = smallBody
	}
	body = make([]byte, 0, size+1) // one more, so that the end is seen without growing
	for max(hr.ContentLength, int64(len(body))) <= limit {
		if len(body) == cap(body) {
			more := min(int64(len(body)), limit+1-int64(len(body)))
			counted += more
			if b.used.Add(more) > maxBodyBytes {
				return nil, release, refusal(http.StatusServiceUnavailable, "Too many large requests are in progress: try again later.")
			}
			body = append(make([]byte, 0, int64(len(body))+more), body...)
		}
		n, err := hr.Body.Read(body[len(body):cap(body)])
		body = body[:len(body)+n]
		if errors.Is(err, io.EOF) && int64(len(body)) <= limit {
			return body, release, nil
		} else if err != nil && !errors.Is(err, io.EOF) {
			return nil, release, refusal(http.StatusBadRequest, "The body could not be read: %v.", err)
		}
	}
	return nil, release, refusal(http.StatusRequestEntityTooLarge, "The body is larger than %d bytes.", limit)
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
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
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

func decodeSchema(r *request, body []byte) error {
	var b struct {
		Schema             string          `json:"schema"`
		Type               string          `json:"schemaType"`
		References         []referenceBody `json:"references"`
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
	switch {
	case len(b.References) > format.MaxDependencies:
		return refusal(catalog.InvalidSchema, "The schema has more than %d references.", format.MaxDependencies)
	case len(b.SchemaTagsToAdd)+len(b.SchemaTagsToRemove) > 0 || b.PropagateTags:
		return refusal(catalog.InvalidSchema, "Editing tags is not supported: write the tags into the schema.")
	}
	r.schema = catalog.Request{
		Type: schema.Type(b.Type), Text: b.Schema,
		ID: int32(b.ID), GUID: b.GUID, Version: int32(b.Version), Normalize: r.flags.normalize,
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

func decodeConfig(r *request, body []byte) error { return decodeJSON(body, &r.config) }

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
