package configs

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// Effective is one key of a broker's effective configuration, for printing.
type Effective struct {
	Def   *Def
	Value string // "null" for null, "[hidden]" for a secret; variables as they were written
	// From is the origin of the value (Setting.Where), or "default".
	From string
	// Layer is the layer of that origin.
	Layer Layer
}

// Effective returns every key of the table and every other key that was given, by name.
func (b *Broker) Effective() []Effective {
	out := make([]Effective, 0, len(b.values))
	for _, key := range sortedKeys(b.values) {
		v := b.values[key]
		e := Effective{Def: v.def, Value: "null", From: v.setting.Where, Layer: v.setting.Layer}
		if v.text != nil {
			e.Value = *v.text
		}
		if v.setting.Written != "" {
			e.Value = v.setting.text(v.def.Sensitive())
		}
		out = append(out, e)
	}
	return out
}

// isDefault reports whether omitting the key would have the same effect.
func (e *Effective) isDefault() bool {
	return e.Layer == FromDefault || e.Def.Default != nil && e.Value == *e.Def.Default && !slices.Contains(countIfSet, e.Def.Name)
}

// countIfSet are the keys that act differently whenever they are set, even to their default value.
var countIfSet = []string{"security.inter.broker.protocol", keyDefaultFactor, keyMinISR, "log.retention.hours", OffsetsRetention}

// Print writes the effective configuration as a properties file that starts an identical broker,
// with the origin of each value. Null values, secrets and defaults that would conflict are commented out.
// If all is false, keys with their default value are omitted.
func (b *Broker) Print(w io.Writer, all bool) error {
	var out strings.Builder
	for _, e := range b.Effective() {
		if !all && e.isDefault() || e.Def.Internal && e.Layer == FromDefault {
			continue
		}
		remark := e.From
		if e.Def.Support != Obeyed && e.Layer != FromDefault {
			remark += ", no effect: " + e.Def.Note
		}
		fmt.Fprintf(&out, "# %s\n", remark)
		conflicts := slices.Contains(countIfSet, e.Def.Name) || e.Def.Name == brokerFlush.messages && b.flushMessages("", nil) > 1
		if e.Value == "null" || e.Value == hidden || e.Layer == FromDefault && conflicts {
			out.WriteString("#")
		}
		fmt.Fprintf(&out, "%s=%s\n", e.Def.Name, escapeValue(e.Value))
	}
	_, err := io.WriteString(w, out.String())
	return err
}

// escapeValue writes a value so that ParseProperties reads it back.
func escapeValue(value string) string {
	value = strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`, "\t", `\t`, "\f", `\f`).Replace(value)
	if strings.HasPrefix(value, " ") {
		value = `\` + value
	}
	return value
}
