package configs

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseProperties(t *testing.T) {
	const text = "# a comment \\\n" +
		"! another\r\n" +
		"\n" +
		"  plain=value\n" +
		"colon : value with blanks \n" +
		"blank  value\n" +
		"tab\tvalue\n" +
		"empty=\n" +
		"alone\n" +
		"equals==value=\n" +
		"joined=a,\\\n" +
		"    b,\\\r\n" +
		"\t# c\n" +
		"even=two\\\\\n" +
		"key\\ with\\=all\\:of\\#it=v\n" +
		"escapes=\\t|\\n|\\r|\\f|\\u0041\\u00e9|\\q|\\\\\n" +
		"pair=\\ud83d\\ude00!\n" +
		"utf8=Grüße\n" +
		"cr=1\rother=2\n" +
		"last=open\\"
	got, err := ParseProperties("f", text)
	if err != nil {
		t.Fatal(err)
	}
	want := []Setting{
		{Key: "plain", Value: "value", Layer: FromFile, Where: "f:4"},
		{Key: "colon", Value: "value with blanks ", Layer: FromFile, Where: "f:5"},
		{Key: "blank", Value: "value", Layer: FromFile, Where: "f:6"},
		{Key: "tab", Value: "value", Layer: FromFile, Where: "f:7"},
		{Key: "empty", Value: "", Layer: FromFile, Where: "f:8"},
		{Key: "alone", Value: "", Layer: FromFile, Where: "f:9"},
		{Key: "equals", Value: "=value=", Layer: FromFile, Where: "f:10"},
		{Key: "joined", Value: "a,b,# c", Layer: FromFile, Where: "f:11"},
		{Key: "even", Value: `two\`, Layer: FromFile, Where: "f:14"},
		{Key: "key with=all:of#it", Value: "v", Layer: FromFile, Where: "f:15"},
		{Key: "escapes", Value: "\t|\n|\r|\f|Aé|q|\\", Layer: FromFile, Where: "f:16"},
		{Key: "pair", Value: "😀!", Layer: FromFile, Where: "f:17"},
		{Key: "utf8", Value: "Grüße", Layer: FromFile, Where: "f:18", NonASCII: true},
		{Key: "cr", Value: "1", Layer: FromFile, Where: "f:19"},
		{Key: "other", Value: "2", Layer: FromFile, Where: "f:20"},
		{Key: "last", Value: "open", Layer: FromFile, Where: "f:21"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

// Files of editors on Windows begin with a byte order mark, or are written in UTF-16.
func TestParsePropertiesEncodings(t *testing.T) {
	got, err := ParseProperties("f", "\ufeffnode.id=1\r\nlog.dirs=/d\r\n")
	if want := []Setting{{Key: "node.id", Value: "1", Layer: FromFile, Where: "f:1"}, {Key: "log.dirs", Value: "/d", Layer: FromFile, Where: "f:2"}}; err != nil || !cmp.Equal(want, got) {
		t.Errorf("%+v, %v", got, err)
	}
	for _, text := range []string{"\xff\xfea\x00=\x001\x00", "\xfe\xff\x00a\x00=\x001"} {
		if got, err := ParseProperties("f", text); err != nil || len(got) != 1 || got[0].Key != "a" || got[0].Value != "1" {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"a\x00=\x001\x00", "\x00a\x00=\x001"} {
		if got, err := ParseProperties("f", text); err == nil || !strings.HasPrefix(err.Error(), "f: the file is binary or in UTF-16") {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}

func TestParsePropertiesMalformedEscape(t *testing.T) {
	for _, text := range []string{`a=b` + "\n" + `c=\u12`, "a=b\n" + `c=\u12g4`, "a=b\n" + `\uzzzz=1`} {
		_, err := ParseProperties("server.properties", text)
		if err == nil || !strings.Contains(err.Error(), `server.properties:2: malformed escape \u`) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
