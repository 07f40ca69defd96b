package coordinator_test

import (
	"regexp/syntax"
	"runtime"
	"strings"
	"testing"

	"kserver/cluster/coordinator"
)

func TestPatternSizeIsThatOfItsProgram(t *testing.T) {
	for _, text := range []string{`orders`, `app-.*`, `(a|bc|def)+x?`, `[0-9a-f]{8}-\d{2,40}`, `((ab){3,}c{0}){20}`, `^\bx$`} {
		pattern, err := coordinator.CompilePattern(text)
		if err != nil {
			t.Fatal(err)
		}
		parsed, _ := syntax.Parse(text, syntax.Perl)
		program, _ := syntax.Compile(parsed.Simplify())
		if want := len(program.Inst) - 2; pattern.Size != want { // a program also has instructions to fail and to match
			t.Errorf("%s: size %d, want %d", text, pattern.Size, want)
		}
	}
}

func TestLargePatternIsRefusedBeforeItIsCompiled(t *testing.T) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := coordinator.CompilePattern("(?:" + strings.Repeat("a", 1000) + "){1000}")
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; err == nil || allocated > 4<<20 {
		t.Errorf("error %v after %d bytes were allocated", err, allocated)
	}
}

// Such a pattern has few instructions, and takes seconds to parse.
func TestPatternWithManyFoldedRangesIsRefused(t *testing.T) {
	for _, text := range []string{"(?i)[" + strings.Repeat("B-\U0001E942", 600) + "]", "(?si:" + strings.Repeat(`[B-\x{1E942}]`, 300) + ")"} {
		if _, err := coordinator.CompilePattern(text); err == nil {
			t.Errorf("%.20q is accepted", text)
		}
	}
	if _, err := coordinator.CompilePattern(`(?i)[a-zà-ÿ]+`); err != nil {
		t.Error(err)
	}
}
