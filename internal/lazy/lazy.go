// Package lazy builds package-level values on first use, so that a feature that is off costs nothing at startup.
package lazy

import (
	"regexp"
	"sync"
)

// Regexp returns a function that compiles a regular expression on its first call. That call panics if the text is invalid.
func Regexp(text string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(text) })
}
