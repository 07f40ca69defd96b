package jsonschema

import (
	"errors"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"kserver/schema/format"
)

func TestPatternsAreChargedByTheirCost(t *testing.T) {
	dots, anchors := strings.Repeat(".", 900), strings.Repeat("^", 14_000)
	for name, c := range map[string]struct{ schema, value string }{
		"large program on empty strings": {
			`{"items":{"not":{"pattern":"` + strings.Repeat("(?:a?){1000}", 30) + `b"}}}`, "[" + repeat(2000, `""`) + "]",
		},
		"long common prefix": {`{"anyOf":[` + repeat(2, `{"pattern":"`+dots+"x|"+dots+anchors+`§"}`) + `]}`, `""`},
	} {
		if _, err := mustParse(t, c.schema).FromJSON([]byte(c.value), ""); !errors.Is(err, format.ErrTooComplex) {
			t.Errorf("%s: got %v, want ErrTooComplex", name, err)
		}
	}
}

func TestOrdinaryPatternsAreCheap(t *testing.T) {
	codes := strings.ReplaceAll(repeat(2500, "c§"), ",", "|")
	for pattern, item := range map[string]string{`^.{0,1000}$`: strings.Repeat("a", 1000), `^(` + codes + `)$`: "c2499"} {
		_, err := mustParse(t, `{"items":{"pattern":"`+pattern+`"}}`).FromJSON([]byte("["+repeat(1000, `"`+item+`"`)+"]"), "")
		wantError(t, pattern, err, "")
	}
}

// With the flag i, RE2's parser takes milliseconds for each wide range of characters.
func TestPatternsCannotSetFlags(t *testing.T) {
	for _, pattern := range []string{`(?i)a`, `(??i)a`, `\Q[\E(?i)a`} {
		if got := newJob(maxSteps).match(pattern, "[A"); got != maybe {
			t.Errorf("%s: got %d", pattern, got)
		}
	}
}

func TestCheckPattern(t *testing.T) {
	for pattern, want := range map[string]string{
		`(a`: "missing closing )", `a)`: "unexpected )", `[a\]`: "missing closing ]", `a\`: "trailing backslash",
		`*.txt`: "missing argument", `a|+`: "missing argument", `(*)`: "missing argument", `[a-cz-a]`: "range", `[é-a]`: "range",
		`[(][)*]\(*`: "", `(?:a)+?(?<n>b)*+`: "", `[]|[^]`: "", `[z-][^-!][a-z-0][\w-.][z-\x7f][\x7a-z][\u00ff-Ā]`: "", `\Q(\E`: "",
	} {
		_, err := checkPattern(pattern)
		wantError(t, pattern, err, want)
	}
}

func TestPatternsMatchAsInRE2(t *testing.T) {
	g := generator{Rand: rand.New(rand.NewPCG(1, 1))}
	join := func(most int, tokens string) (s string) {
		for range g.IntN(most) {
			s += pick(g, strings.Split(tokens, ","))
		}
		return s
	}
	for range 10_000 {
		pattern := join(8, `a,b,é,.,[^a],[a-é],[^],\w,\b,\B,^,$,(,),(a|),|,*,+,?,{2},{0,2}`)
		expression, _ := translate(pattern)
		want, err := regexp.Compile(expression)
		if err != nil || strings.Contains(pattern, "(?") {
			continue
		}
		if _, err := checkPattern(pattern); err != nil {
			t.Fatalf("%s: %v", pattern, err)
		}
		j := newJob(maxSteps)
		for range 10 {
			if s := join(5, "a,b,é, ,\n"); (j.match(pattern, s) == yes) != want.MatchString(s) {
				t.Fatalf("%s on %q: want %t", pattern, s, want.MatchString(s))
			}
		}
	}
}
