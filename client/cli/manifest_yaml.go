package cli

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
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
			if err := checkKeys(p.node); err != nil {
				return nil, err
			}
			documents = append(documents, p)
		}
	}
}

// checkKeys refuses the first key that is repeated, because the decoder would report each pair of them.
func checkKeys(n *yaml.Node) error {
	seen := map[string]bool{}
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 0 {
			if seen[child.Value] {
				return fmt.Errorf("line %d: mapping key %q is repeated", child.Line, child.Value)
			}
			seen[child.Value] = true
		}
		if err := checkKeys(child); err != nil {
			return err
		}
	}
	return nil
}

// normalizeValues removes the quotes of counts. It refuses what the decoder would take for something else: a missing value for
// an empty one, and 1.5 for 1. Only the key optional, unless that is "", may lack its value.
func normalizeValues(n *yaml.Node, key, optional string) error {
	switch {
	case n.ShortTag() == "!!null" && (key == "" || key != optional):
		return fmt.Errorf(`line %d: a value is missing; write [] for an empty list, or "" for an empty text`, n.Line)
	case key == "partitions" || key == "replicas":
		number, err := strconv.Atoi(cmp.Or(n.Alias, n).Value)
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

// yamlError rewrites the library's errors as FILE:LINE: text, without the names of Go types.
func yamlError(file string, err error) error {
	text := strings.TrimPrefix(strings.TrimPrefix(err.Error(), "yaml: "), "unmarshal errors:\n")
	text = regexp.MustCompile(`field (.*) not found in type .*`).ReplaceAllString(text, "unknown field $1")
	text = regexp.MustCompile(`cannot unmarshal !!(.*) into .*`).ReplaceAllString(text, "unexpected $1; see kserver apply --help")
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
