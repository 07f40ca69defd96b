package schemas

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"unicode/utf8"

	"kserver/client"
	"kserver/schema"
	"kserver/schema/format"
	"kserver/schema/parsers"
)

const (
	// maxJSONBytes limits a decoded key or value.
	maxJSONBytes = 256 << 20
	// maxCachedBytes limits the texts of the schemas that a Decoder keeps. A failure counts as minCachedBytes.
	maxCachedBytes = 16 << 20
	minCachedBytes = 1 << 10
)

// DataError means that a key, a value or its schema cannot be used, while the registry works.
type DataError struct{ error }

// Ambiguous reports whether the name of a Protobuf message would let Decode succeed.
func (e DataError) Ambiguous() bool { return errors.Is(e.error, format.ErrAmbiguous) }

// versionKey identifies a version.
type versionKey struct {
	subject string
	version int32
}

// dependencies returns the schemas that v refers to; see schema.Dependencies. fetch is called once for each version.
// size is that of all texts, with v's.
func dependencies(v Version, fetch func(versionKey) (Version, error)) (_ []format.Dependency, size int, _ error) {
	fetched, size := make(map[versionKey]schema.Target), len(v.Text)
	list, err := schema.Dependencies(v.Subject, v.References, func(subject string, r schema.Reference) (schema.Target, error) {
		k := versionKey{Referenced(subject, r), r.Version}
		if target, ok := fetched[k]; ok {
			return target, nil
		}
		needed, err := fetch(k)
		if size += len(needed.Text); size > 2*format.MaxTotalBytes { // a version that another one hides counts, too
			err = DataError{format.ErrTooComplex}
		}
		fetched[k] = schema.Target{Subject: k.subject, Version: k.version, Text: needed.Text, References: needed.References}
		return fetched[k], err
	})
	if errors.Is(err, schema.ErrTooManyDependencies) || errors.Is(err, schema.ErrCycle) {
		err = DataError{err}
	}
	return list, size, err
}

// parse parses a schema, and returns the size of the texts that it needs. fetch returns the versions that it refers to.
func parse(v Version, fetch func(versionKey) (Version, error)) (_ format.Schema, size int, _ error) {
	needed, size, err := dependencies(v, fetch)
	if err != nil {
		return nil, 0, err
	}
	parsed, err := parsers.All.Parse(v.Type, v.Text, needed)
	if err != nil {
		return nil, 0, DataError{fmt.Errorf("schema %d is not valid: %w", v.ID, err)}
	}
	return parsed, size, nil
}

func (c *Client) parse(ctx context.Context, v Version) (format.Schema, int, error) {
	return parse(v, func(k versionKey) (Version, error) { return c.Version(ctx, k.subject, k.version, true) })
}

// Encoder converts JSON into keys or values of one schema.
type Encoder struct {
	id      schema.ID
	schema  format.Schema
	message string
}

// NewEncoder returns an encoder for a registered schema. message selects a Protobuf message; "" is the first.
func (c *Client) NewEncoder(ctx context.Context, v Version, message string) (*Encoder, error) {
	parsed, _, err := c.parse(ctx, v)
	if err != nil {
		return nil, err
	}
	if message != "" && !slices.Contains(parsed.Names(), message) {
		return nil, client.Usagef("%s has no message %s, only %q", v, message, parsed.Names())
	}
	return NewEncoder(v.ID, parsed, message)
}

// NewEncoder is like Client.NewEncoder, for a schema that is already parsed.
func NewEncoder(id int32, parsed format.Schema, message string) (*Encoder, error) {
	if s, ok := parsed.(interface{ AmbiguousMessage(string) bool }); ok && message != "" && s.AmbiguousMessage(message) {
		return nil, client.Usagef("schema %d declares the message %s after a map or a group, so some consumers would read another message: "+
			"register its file again with kserver schema register, or use a top-level message", id, message)
	}
	return &Encoder{id: schema.ID{Number: id}, schema: parsed, message: message}, nil
}

// TakesArray reports whether a JSON array may be one value of the schema.
func (e *Encoder) TakesArray() bool {
	s, ok := e.schema.(format.ArrayTaker)
	return ok && s.TakesArray()
}

// Encode returns the schema's id followed by the encoded value.
func (e *Encoder) Encode(value []byte) ([]byte, error) {
	if err := format.CheckUnicode(value); err != nil {
		return nil, err
	}
	payload, err := e.schema.FromJSON(value, e.message)
	if err != nil {
		return nil, err
	}
	return append(e.id.Append(make([]byte, 0, 5+len(payload))), payload...), nil
}

// EncodeKey is like Encode, but also accepts a string without its quotes, as keys are usually written.
func (e *Encoder) EncodeKey(text []byte) ([]byte, error) {
	key, err := e.Encode(text)
	if err == nil || !utf8.Valid(text) || json.Valid(text) && format.CheckUnicode(text) != nil {
		return key, err
	}
	quoted, _ := json.Marshal(string(text)) // every string has a JSON form
	if key, again := e.Encode(quoted); again == nil {
		return key, nil
	}
	return nil, err
}

// exactSchema has a form of JSON that keeps the branches of unions, so that an Encoder writes the same value again.
type exactSchema interface {
	ExactJSON(payload []byte, maxBytes int) ([]byte, error)
}

// messageSchema lets the caller choose the message if a record does not tell.
type messageSchema interface {
	MessageJSON(payload []byte, name string, maxBytes int) ([]byte, error)
}

// Decoder converts keys and values into JSON. It is not safe for concurrent use.
type Decoder struct {
	client *Client
	cache  map[cacheKey]cached
	bytes  int
}

// cacheKey includes the subject, because the same number may be an id in several contexts.
type cacheKey struct {
	id      schema.ID
	subject string
}

type cached struct {
	schema format.Schema
	err    error
}

// NewDecoder returns a decoder that fetches each schema when it first needs it.
func (c *Client) NewDecoder() *Decoder { return &Decoder{client: c, cache: make(map[cacheKey]cached)} }

// Decode converts a result of schema.Split. subject is the usual subject of the key or value. message selects
// the Protobuf message if its index is ambiguous.
//
// Errors: DataError, or those of the Client.
func (d *Decoder) Decode(ctx context.Context, id schema.ID, subject, message string, payload []byte) ([]byte, error) {
	key := cacheKey{id, subject}
	c, ok := d.cache[key]
	if !ok {
		var size int
		c.schema, size, c.err = d.fetch(ctx, key)
		if _, ok := c.err.(DataError); c.err != nil && !ok {
			return nil, c.err
		}
		size = max(size, minCachedBytes)
		if d.bytes += size; d.bytes > maxCachedBytes {
			clear(d.cache)
			d.bytes = size
		}
		d.cache[key] = c
	}
	if c.err != nil {
		return nil, c.err
	}
	var text []byte
	var err error
	switch s := c.schema.(type) {
	case exactSchema:
		text, err = s.ExactJSON(payload, maxJSONBytes)
	case messageSchema:
		text, err = s.MessageJSON(payload, message, maxJSONBytes)
	default:
		text, err = s.ToJSON(payload, maxJSONBytes)
	}
	if errors.Is(err, format.ErrAmbiguous) {
		return nil, DataError{err}
	} else if err != nil {
		return nil, DataError{fmt.Errorf("it does not match schema %s: %w", id, err)}
	}
	return text, nil
}

func (d *Decoder) fetch(ctx context.Context, key cacheKey) (parsed format.Schema, size int, err error) {
	v, err := d.client.ByID(ctx, key.id, key.subject)
	if IsNotFound(err) && key.id.Number > 0 { // the producer may name its subjects otherwise
		v, err = d.client.ByID(ctx, key.id, d.client.context)
	}
	if err == nil {
		parsed, size, err = d.client.parse(ctx, v)
	}
	if IsNotFound(err) || status(err) == http.StatusForbidden {
		err = DataError{err}
	}
	return parsed, size, err
}
