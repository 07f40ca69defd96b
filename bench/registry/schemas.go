package main

import (
	"fmt"
	"strings"
)

const versionsPerSubject = 10

// version numbers the schema versions from 0, subject after subject.
type version int

func (v version) subject() string { return fmt.Sprintf("topic-%d-value", v/versionsPerSubject) }

// number returns the version within the subject.
func (v version) number() int { return int(v%versionsPerSubject) + 1 }

// marker is a word that only this version's text has.
func (v version) marker() string { return fmt.Sprintf("revision-%d.", v) }

// text returns a record of 0.5 to 1 KB. Each version of a subject adds an optional field.
func (v version) text() string {
	var text strings.Builder
	fmt.Fprintf(&text, `{"type":"record","name":"Event%d","namespace":"com.example.shop","doc":"%s","fields":[`+
		`{"name":"id","type":{"type":"string","logicalType":"uuid"}},`+
		`{"name":"time","type":{"type":"long","logicalType":"timestamp-millis"}},`+
		`{"name":"state","type":{"type":"enum","name":"State","symbols":["NEW","PAID","SHIPPED"]}},`+
		`{"name":"amount","type":{"type":"bytes","logicalType":"decimal","precision":12,"scale":2}},`+
		`{"name":"labels","type":{"type":"map","values":"string"}}`, v/versionsPerSubject, v.marker())
	for i := range v.number() {
		fmt.Fprintf(&text, `,{"name":"note%d","type":["null","string"],"default":null}`, i)
	}
	return text.String() + "]}"
}
