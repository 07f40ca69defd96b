package cli

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// yamlPart is a part of a file that is decoded later, once its kind is known. Its node is nil if the part is empty.
type yamlPart struct {
	yamlNode
	// strict decodes the part. Unlike Node.Decode, it refuses unknown fields.
	strict func(any) error
}

// UnmarshalYAML has the library's older signature, which alone passes on the options of the Decoder.
func (p *yamlPart) UnmarshalYAML(decode func(any) error) error {
	p.strict = decode
	return decode(&p.yamlNode)
}

type yamlNode struct{ node *yaml.Node }

// UnmarshalYAML implements yaml.Unmarshaler.
func (n *yamlNode) UnmarshalYAML(node *yaml.Node) error {
	n.node = node
	return nil
}

// yamlDocuments returns the documents of a file that are not empty.
func yamlDocuments(text []byte) (documents []yamlPart, _ error) {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	for {
		var p yamlPart
		switch err := decoder.Decode(&p); {
		case errors.Is(err, io.EOF):
			return documents, nil
		case err != nil:
			return nil, err
		case p.node != nil:
			documents = append(documents, p)
		}
	}
}

// repeatedKeys holds the first repeated key in or below each node. It is an error only in the parts of a file that are applied.
type repeatedKeys map[*yaml.Node]error

// remove records and removes the repeated keys, of which the decoder would report each pair. It leaves one repetition of a key
// that may hide a topic, as after a missing ---, for the decoder to refuse.
func (r repeatedKeys) remove(n *yaml.Node) {
	err, seen := r[n.Alias], map[string]int{}
	for _, child := range n.Content {
		r.remove(child)
		err = cmp.Or(err, r[child])
	}
	if n.Kind == yaml.MappingNode {
		var kept []*yaml.Node
		for pair := range slices.Chunk(n.Content, 2) {
			key := pair[0].Value
			if seen[key]++; seen[key] > 1 && err == nil {
				err = fmt.Errorf("line %d: mapping key %q is repeated", pair[0].Line, key)
			}
			if seen[key] == 1 || seen[key] == 2 && (key == "kind" || key == "items") {
				kept = append(kept, pair...)
			}
		}
		n.Content = kept
	}
	if err != nil {
		r[n] = err
	}
}

// wholeNumber rewrites 8.64e+07 as 86400000, because Helm prints large numbers as floats. It returns any other text unchanged.
func wholeNumber(text string) string {
	switch f, err := strconv.ParseFloat(text, 64); {
	case err != nil || !strings.ContainsAny(text, ".eE") || f != math.Trunc(f):
		return text
	case f == math.MaxInt64: // as a float, it is one too large
		return maxLong
	default:
		return strconv.FormatFloat(f, 'f', -1, 64)
	}
}

// normalizeValues removes the quotes of counts. It refuses what the decoder would take for something else: a missing value for
// an empty one, and 1.5 for 1. Only the key optional, unless that is "", may lack its value.
func normalizeValues(n *yaml.Node, key, optional string) error {
	switch {
	case n.ShortTag() == "!!null" && (key == "" || key != optional):
		return fmt.Errorf(`line %d: a value is missing; write [] for an empty list, or "" for an empty text`, n.Line)
	case key == "partitions" || key == "replicas":
		number, err := strconv.Atoi(wholeNumber(cmp.Or(n.Alias, n).Value))
		if n.ShortTag() == "!!int" {
			err = n.Decode(&number)
		}
		if err != nil || number < 1 {
			return fmt.Errorf("line %d: %s: give a number of 1 or more", n.Line, key)
		}
		*n = yaml.Node{Kind: yaml.ScalarNode, Value: strconv.Itoa(number), Line: n.Line}
	}
	for i, child := range n.Content {
		key := ""
		if n.Kind == yaml.MappingNode && i%2 == 1 {
			key = n.Content[i-1].Value
		}
		if err := normalizeValues(child, key, optional); err != nil {
			return err
		}
	}
	return nil
}

// yamlError rewrites the library's errors as FILE:LINE: text, without the names of Go types, and without values, which may be passwords.
func yamlError(file string, err error) error {
	text := strings.TrimPrefix(strings.TrimPrefix(err.Error(), "yaml: "), "unmarshal errors:\n")
	text = regexp.MustCompile(`field (.*) not found in type .*`).ReplaceAllString(text, "unknown field $1")
	text = regexp.MustCompile(`(?s:cannot unmarshal !!(\w+).*?) into .*`).ReplaceAllString(text, "unexpected $1; see kserver apply --help")
	text = regexp.MustCompile(`unknown anchor '.*' referenced`).ReplaceAllString(text, "a value begins with *, but names no anchor")
	var errs []error
	for line := range strings.Lines(text) {
		line, numbered := strings.CutPrefix(strings.TrimSpace(line), "line ")
		if !numbered {
			line = " " + line
		}
		errs = append(errs, errors.New(file+":"+line))
	}
	return errors.Join(errs...)
}
