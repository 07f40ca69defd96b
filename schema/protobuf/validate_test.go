package protobuf

import (
	"strings"
	"testing"

	"kserver/schema/format"
)

// Redpanda stores such schemas without a reference.
func TestValidationRulesAreBuiltIn(t *testing.T) {
	const first = proto3 + `import "buf/validate/validate.proto"; import "google/protobuf/duration.proto";
		message User {
			option (buf.validate.message).cel = { id: "named", expression: "this.name != ''" };
			string name = 1 [(buf.validate.field).string.min_len = 1];
			google.protobuf.Duration idle = 2 [(buf.validate.field) = { duration: { lte: { seconds: 60 } } }];
		`
	old, next := mustParse(t, first+"}"), mustParse(t, first+`string mail = 3 [(buf.validate.field).string.email = true]; }`)
	if reasons, err := next.Check(old, format.Strict); reasons != nil || err != nil {
		t.Error(reasons, err)
	}
	if text := next.Text(); !strings.Contains(text, "email: true") || mustParse(t, text).Text() != text {
		t.Errorf("stored as %s", text)
	}
	if _, err := Parse(first+`string mail = 3 [(buf.validate.field).string.emale = true]; }`, nil); err == nil {
		t.Error("an unknown rule is accepted")
	}
}

// The built-in file has no claim on the numbers of its options in a schema that does not import it.
func TestOwnOptionWithTheNumberOfValidationRules(t *testing.T) {
	s := mustParse(t, proto3+`import "google/protobuf/descriptor.proto"; extend google.protobuf.FieldOptions { string unit = 1159; }
		message M { int32 f = 1 [(unit) = "metres"]; }`)
	if !strings.Contains(s.Text(), `"metres"`) {
		t.Errorf("stored as %s", s.Text())
	}
}
