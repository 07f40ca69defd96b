package console

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestDiff(t *testing.T) {
	for _, c := range [][3]string{
		{"abc", "abc", ""},
		{"", "ab", "+a+b"},
		{"abcd", "axcyd", "a-b+xc+yd"},
		{"abcdefghij", "abcdefghiX", "(4)efghi-j+X"},
		{"Xabcdefghijklm", "abcdefghijklmY", "-Xabcde(3)ijklm+Y"},
	} {
		got := ""
		for _, l := range changesOnly(diff(strings.Split(c[0], ""), strings.Split(c[1], ""))) {
			switch {
			case l.Skipped > 0:
				got += fmt.Sprintf("(%d)", l.Skipped)
			case l.Added:
				got += "+"
			case l.Removed:
				got += "-"
			}
			got += l.Text
		}
		if got != c[2] {
			t.Errorf("%s to %s: %s, want %s", c[0], c[1], got, c[2])
		}
	}
}

// Both texts can be read back from a comparison, also from one that is too large for the table.
func TestDiffKeepsBothTexts(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	text := func(n int) (lines []string) {
		for range n {
			lines = append(lines, fmt.Sprint(random.IntN(3)))
		}
		return lines
	}
	for size := range 200 {
		before, after := text(size%13), text(size%17)
		if size == 0 {
			before, after = text(50_000), text(50_000)
		}
		var a, b []string
		for _, l := range diff(before, after) {
			if !l.Added {
				a = append(a, l.Text)
			}
			if !l.Removed {
				b = append(b, l.Text)
			}
		}
		if !slices.Equal(a, before) || !slices.Equal(b, after) {
			t.Fatalf("texts of %d and %d lines are changed", len(before), len(after))
		}
	}
}

func TestPrettyIsBounded(t *testing.T) {
	for _, text := range []string{`{"a":["]]\"]",{"b":[1,2,[3]]}],"c":{}}`, strings.Repeat(`["]",`, 50) + "1" + strings.Repeat("]", 50)} {
		var out bytes.Buffer
		if err := json.Indent(&out, []byte(text), "", "  "); err != nil || out.Len() > indentedSize(text) {
			t.Errorf("%s: %d bytes, but the bound is %d (%v)", text, out.Len(), indentedSize(text), err)
		}
	}
	if deep := strings.Repeat("[", 5000) + strings.Repeat("]", 5000); len(pretty(deep)) != 1 {
		t.Error("a deeply nested text is indented")
	}
}

func TestPageShowsTheBeginningOfASchema(t *testing.T) {
	long := strings.Repeat("é", maxSchemaBytes/2)
	for _, c := range []struct {
		lines       []string
		shown, size int
		cut         bool
	}{
		{[]string{"a", "b"}, 2, 2, false},
		{[]string{long}, 1, maxSchemaBytes, false},
		{[]string{"a", long}, 2, maxSchemaBytes - 1, true},
		{[]string{long, "a"}, 1, maxSchemaBytes, true},
		{make([]string, maxSchemaLines+1), maxSchemaLines, 0, true},
	} {
		shown, cut := beginning(c.lines, func(line *string) *string { return line })
		if size := len(strings.Join(shown, "")); len(shown) != c.shown || size != c.size || cut != c.cut {
			t.Errorf("%d lines, %d bytes, cut %t: want %d, %d, %t", len(shown), size, cut, c.shown, c.size, c.cut)
		}
	}
}
