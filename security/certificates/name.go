package certificates

import (
	"cmp"
	"encoding/asn1"
	"encoding/hex"
	"slices"
	"strings"
)

// attribute is one part of a distinguished name.
type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

type attributeSET []attribute // asn1 treats a type whose name ends in SET as a set

// keywords are the attributes that RFC 2253 has a short name for.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU",
	"0.9.2342.19200300.100.1.25": "DC", "0.9.2342.19200300.100.1.1": "UID",
}

// Name formats a distinguished name (a certificate's RawSubject) in Java's RFC 2253 format, which
// Kafka uses as the user name: CN=client,O=Example.
func Name(subject []byte) string {
	var sequence []attributeSET
	if rest, err := asn1.Unmarshal(subject, &sequence); err != nil || len(rest) > 0 {
		return "#" + hex.EncodeToString(subject)
	}
	var out strings.Builder
	for i := len(sequence) - 1; i >= 0; i-- {
		for j, a := range sequence[i] {
			if j > 0 {
				out.WriteByte('+')
			}
			out.WriteString(a.String())
		}
		if i > 0 {
			out.WriteByte(',')
		}
	}
	return out.String()
}

// textTags are the types of values that are text.
var textTags = []int{asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagT61String, asn1.TagIA5String, asn1.TagGeneralString, asn1.TagBMPString, 28}

// String returns TYPE=value. The value is hexadecimal if the type has no keyword or the value is not
// text. As in Java, all text is treated as UTF-8.
func (a attribute) String() string {
	keyword, known := keywords[a.Type.String()]
	if known && slices.Contains(textTags, a.Value.Tag) {
		return keyword + "=" + escape(strings.ToValidUTF8(string(a.Value.Bytes), "\ufffd"))
	}
	return cmp.Or(keyword, a.Type.String()) + "=#" + hex.EncodeToString(a.Value.FullBytes)
}

// escape escapes special characters and leading and trailing spaces with a backslash.
func escape(text string) string {
	var out strings.Builder
	first, last := len(text)-len(strings.TrimLeft(text, " \r")), len(strings.TrimRight(text, " \r"))
	for i, r := range text {
		switch {
		case r == 0:
			out.WriteString(`\00`)
			continue
		case strings.ContainsRune(`,=+<>#;"\`, r), i < first, i >= last:
			out.WriteByte('\\')
		}
		out.WriteRune(r)
	}
	return out.String()
}
