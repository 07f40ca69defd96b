package scenario

import (
	"embed"
	"fmt"
	"slices"
	"strings"
)

//go:embed builtin/*.scenario
var builtIn embed.FS

// The names of the built-in scenarios: those that a comparison runs by default, and the others.
var (
	Usual   = []string{"throughput", "latency", "services", "consume"}
	Further = []string{"capacity", "backlog", "transactions"}
)

// BuiltIn returns the built-in scenario of that name.
func BuiltIn(name string) (*Scenario, error) {
	text, err := builtIn.ReadFile("builtin/" + name + Extension)
	if err != nil {
		return nil, fmt.Errorf("there is no built-in scenario %s, only %s", name, strings.Join(slices.Concat(Usual, Further), ", "))
	}
	return Parse(name, string(text))
}
