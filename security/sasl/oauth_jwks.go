package sasl

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"kserver/internal/textfile"
)

// keySet is a parsed JWKS (RFC 7517).
type keySet struct {
	keys    []jose.JSONWebKey
	skipped []string // why each other key cannot verify a signature
}

// maxSkippedKeys limits keySet.skipped.
const maxSkippedKeys = 100

// errNoKeys means that the provider has withdrawn all its keys.
var errNoKeys = errors.New("it has no key that can check a signature")

func parseKeys(text []byte) (set keySet, err error) {
	var raw struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(textfile.Decode(text), &raw); err != nil {
		return set, fmt.Errorf("not a valid JWKS: %w", err)
	}
	for _, text := range raw.Keys {
		var written writtenKey
		if key, err := written.parse(text); err == nil {
			set.keys = append(set.keys, key)
		} else if len(set.skipped) < maxSkippedKeys {
			set.skipped = append(set.skipped, fmt.Sprintf("key %.100q: %.200v", written.ID, err))
		}
	}
	switch {
	case raw.Keys == nil:
		return set, errors.New(`not a valid JWKS: it has no member "keys"`)
	case len(set.keys) == 0:
		return set, fmt.Errorf("%w %q", errNoKeys, set.skipped)
	}
	return set, nil
}

// writtenKey holds the members of a JWK that verification depends on. The library would also insist on the exact form of the others,
// such as x5t, which providers get wrong.
type writtenKey struct {
	ID         string   `json:"kid"`
	Type       string   `json:"kty"`
	Use        string   `json:"use,omitempty"`
	Operations []string `json:"key_ops,omitempty"`
	Curve      string   `json:"crv,omitempty"`
	N          string   `json:"n,omitempty"`
	E          string   `json:"e,omitempty"`
	X          string   `json:"x,omitempty"`
	Y          string   `json:"y,omitempty"`
}

// coordinateBytes is the size of a coordinate, by curve. Some providers add a sign byte, or drop leading zeros.
var coordinateBytes = map[string]int{"P-256": 32, "P-384": 48, "P-521": 66}

func (w *writtenKey) parse(text []byte) (key jose.JSONWebKey, err error) {
	if err := json.Unmarshal(text, w); err != nil {
		return key, err
	}
	switch {
	case w.Use != "" && !strings.EqualFold(w.Use, "sig"), len(w.Operations) > 0 && !slices.Contains(w.Operations, "verify"):
		return key, errors.New("its use or key_ops do not allow verifying signatures")
	case w.Type == "oct":
		return key, errors.New("it is a shared secret")
	}
	for _, number := range []*string{&w.N, &w.E, &w.X, &w.Y} {
		b, err := base64.RawURLEncoding.DecodeString(strings.NewReplacer("+", "-", "/", "_", "=", "").Replace(*number))
		if err != nil {
			return key, err
		}
		if size := coordinateBytes[w.Curve]; size > 0 && len(b) > 0 {
			b = bytes.TrimLeft(b, "\x00")
			b = append(make([]byte, max(0, size-len(b))), b...)
		}
		*number = base64.RawURLEncoding.EncodeToString(b)
	}
	if text, err = json.Marshal(w); err == nil {
		err = key.UnmarshalJSON(text)
	}
	if err == nil && !key.Valid() {
		err = errors.New("it is incomplete")
	}
	return key, err
}
