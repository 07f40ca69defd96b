package cli

import (
	"strings"
	"testing"

	"kserver/protocol/operations"
)

// The answer for one node says what it is not based on.
func TestSafeToStopNamesWhatWasNotChecked(t *testing.T) {
	status := &operations.Status{
		Nodes: []operations.Node{{ID: 2, SafeToStop: true}}, Health: operations.Health{Unchecked: []string{"some topics"}},
	}
	for format, want := range map[string]string{"": "not checked: some topics", outputJSON: `"unchecked": [ "some topics" ]`} {
		var out strings.Builder
		err := showSafeToStop(&output{stdout: &out, format: format}, status, 2)
		if err != nil || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
			t.Errorf("%v, output without %q:\n%s", err, want, &out)
		}
	}
}
