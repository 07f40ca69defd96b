package scenario

import (
	"embed"
	"fmt"
	"slices"
	"strings"
)

//go:embed builtin/*.scenario
var builtIn embed.FS

// The names of the built-in scenarios.
var (
	usual   = []string{"throughput", "latency", "services", "consume"}
	further = []string{"capacity", "backlog", "transactions"}
)

// Usual returns the built-in scenarios that a comparison runs by default.
func Usual() []*Scenario { return mustParse(usual) }

// Further returns the other built-in scenarios.
func Further() []*Scenario { return mustParse(further) }

// BuiltIn returns the built-in scenario of that name.
func BuiltIn(name string) (*Scenario, error) {
	text, err := builtIn.ReadFile("builtin/" + name + Extension)
	if err != nil {
		return nil, fmt.Errorf("there is no built-in scenario %s, only %s", name, strings.Join(slices.Concat(usual, further), ", "))
	}
	return Parse(name, string(text))
}

func mustParse(names []string) (all []*Scenario) {
	for _, name := range names {
		s, err := BuiltIn(name)
		if err != nil {
			panic(err)
		}
		all = append(all, s)
	}
	return all
}
