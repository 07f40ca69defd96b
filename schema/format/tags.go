package format

import (
	"fmt"
	"slices"
)

// TagsProperty is the property that holds the inline tags of an element, in Avro and in JSON Schema. The rules of a
// data contract select fields by these tags, for example to encrypt them.
const TagsProperty = "confluent:tags"

// MissingTags returns the tags of previous that are not among own, each once.
func MissingTags(own, previous []string) []string {
	seen := make(map[string]bool)
	for _, tag := range own {
		seen[tag] = true
	}
	return slices.DeleteFunc(slices.Clone(previous), func(tag string) bool {
		known := seen[tag]
		seen[tag] = true
		return known
	})
}

// NoPlaceForTags is the error for a tagged element that the next version lacks. If the element was renamed, dropping
// its tags would turn off its rules.
func NoPlaceForTags(element string) error {
	return fmt.Errorf("it lacks %.200q, which has tags in the latest version", element)
}
