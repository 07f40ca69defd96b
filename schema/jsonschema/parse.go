package jsonschema

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	library "github.com/santhosh-tekuri/jsonschema/v6"

	"kserver/schema/format"
)

// schema implements format.Schema. It keeps nothing of the library's compiler.
type schema struct {
	text  string
	title string
	root  *node
	// memory is the approximate size of all this in bytes.
	memory int
	// unknownDraft is a $schema that could not be resolved.
	unknownDraft string
	// digest covers the normalized text and the dependencies.
	digest [sha256.Size]byte
}

// Parse parses a schema; see schema.Parser.
func Parse(text string, dependencies []format.Dependency) (format.Schema, error) {
	document, compact, err := decode(text)
	if err != nil {
		return nil, err
	}
	s := &schema{text: string(compact)}
	object, _ := document.(map[string]any)
	s.title, _ = object["title"].(string)
	digest := sha256.New()
	digest.Write(appendSorted(nil, document, json.Number.String))
	for _, d := range dependencies {
		fmt.Fprintf(digest, " %q %d %s", d.Name, len(d.Text), d.Text)
	}
	digest.Sum(s.digest[:0])

	loader, err := newLoader(document, dependencies)
	if err != nil {
		return nil, err
	}
	compiler := library.NewCompiler()
	compiler.DefaultDraft(library.Draft7)
	compiler.UseLoader(loader)
	compiler.UseRegexpEngine(checkPattern)
	compiled, err := compiler.Compile(rootURL)
	if err != nil {
		return nil, explain(err)
	}
	nodes, err := build(compiler, loader, compiled)
	if err != nil {
		return nil, err
	}
	s.root, s.unknownDraft, s.memory = nodes[0], loader.unknownDraft, len(s.text)
	for _, n := range nodes {
		s.memory += n.memory()
	}
	return s, nil
}

// Validate implements format.Validator. Confluent takes an unknown $schema for draft 7, so such schemas
// may be stored, but a new one is refused.
func (s *schema) Validate() error {
	if s.unknownDraft != "" {
		return fmt.Errorf("$schema %.200q is neither one of the drafts 4, 6, 7, 2019-09 and 2020-12, nor among the schema's references; "+
			"files and URLs are never read", s.unknownDraft)
	}
	return nil
}

// explain reduces an error of the library, which can be a large tree, to one line.
func explain(err error) error {
	switch e := err.(type) {
	case *library.LoadURLError:
		return e.Err
	case *library.SchemaValidationError:
		if cause, ok := errors.AsType[*library.ValidationError](e.Err); ok {
			leaf := deepestCause(cause)
			err = fmt.Errorf("%s is not a valid schema: %w", strings.TrimSuffix(e.URL, "#"), leaf)
		}
	}
	text := strings.ReplaceAll(err.Error(), rootURL+" is", "this is")
	return fmt.Errorf("%.500s", strings.ReplaceAll(text, rootURL, ""))
}

func deepestCause(e *library.ValidationError) *library.ValidationError {
	var deepest *library.ValidationError
	for _, cause := range e.Causes {
		if leaf := deepestCause(cause); deepest == nil || len(leaf.InstanceLocation) > len(deepest.InstanceLocation) {
			deepest = leaf
		}
	}
	if deepest == nil {
		return e
	}
	return deepest
}

// MemoryBytes estimates the size of the parsed schema, which can be hundreds of times that of its text.
func (s *schema) MemoryBytes() int { return s.memory }

func (s *schema) Text() string { return s.text }

func (s *schema) Normalized() string {
	document, _, _ := decode(s.text) // Parse has decoded it
	return string(appendSorted(nil, document, json.Number.String))
}

func (s *schema) Names() []string {
	if s.title == "" {
		return nil
	}
	return []string{s.title}
}

// TakesArray implements format.ArrayTaker.
func (s *schema) TakesArray() bool { return s.root == nil || s.root.possible&arrayType != 0 }

// ToJSON does not validate: a reader wants to see a record that violates its schema, too.
func (s *schema) ToJSON(payload []byte, maxBytes int) ([]byte, error) {
	if !utf8.Valid(payload) {
		return nil, errors.New("invalid JSON: the text is not UTF-8")
	}
	var out bytes.Buffer
	if err := json.Compact(&out, payload); err != nil {
		return nil, fmt.Errorf("invalid JSON: %w", err)
	}
	if out.Len() > maxBytes {
		return nil, fmt.Errorf("the JSON has %d bytes, and the limit is %d", out.Len(), maxBytes)
	}
	return out.Bytes(), nil
}

func (s *schema) FromJSON(value []byte, name string) (payload []byte, err error) {
	if name != "" && name != s.title {
		return nil, fmt.Errorf("the schema's title is %q, not %q", s.title, name)
	}
	v, compact, err := decode(string(value))
	if err != nil {
		return nil, err
	}
	defer catchTooComplex(&err)
	if violation := newJob(maxSteps+stepsPerByte*len(value)).validate(s.root, v, nil); violation != nil {
		return nil, violation
	}
	return compact, nil
}
