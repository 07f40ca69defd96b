package avro

import (
	"cmp"
	"slices"
	"strconv"
)

// meaning is what a schema says that a number or bytes stand for. Only the comparison of schemas uses it. Values are converted by
// node.logical, which is the part that Avro's readers obey.
type meaning struct {
	logical          string // a logical type, or a result of connectMeaning
	scale, precision int    // of a decimal; the precision is 0 if it is unknown
}

// stated returns the meaning that the attributes of a type or field state, whether or not it fits the type.
func stated(o value) meaning {
	own := meaning{o.get("logicalType").text(), digits(o.get("scale")), digits(o.get("precision"))}
	if !slices.ContainsFunc(logicalHosts, func(n node) bool { return n.takes(own.logical) }) { // it must not hide connect.name
		own.logical = ""
	}
	parameters := o.get("connect.parameters")
	scale, _ := strconv.Atoi(parameters.get("scale").text()) // it may be negative
	return own.or(meaning{connectMeaning(o.get("connect.name").text()), scale, digits(parameters.get("connect.decimal.precision"))})
}

// logicalHosts has a type for each logical type.
var logicalHosts = []node{{kind: "int"}, {kind: "long"}, {kind: "bytes"}, {kind: "string"}, {kind: "fixed", size: 12}}

// connectMeaning translates the names of Kafka Connect and Debezium for values that have a unit.
func connectMeaning(name string) string {
	const connect, debezium = "org.apache.kafka.connect.data.", "io.debezium.time."
	switch name {
	case connect + "Decimal":
		return "decimal"
	case connect + "Date", debezium + "Date":
		return "date"
	case connect + "Time", debezium + "Time":
		return "time-millis"
	case debezium + "MicroTime":
		return "time-micros"
	case connect + "Timestamp", debezium + "Timestamp":
		return "timestamp-millis"
	case debezium + "MicroTimestamp":
		return "timestamp-micros"
	case debezium + "NanoTimestamp":
		return "timestamp-nanos"
	}
	if slices.Contains(debeziumUnits, name) {
		return name
	}
	return ""
}

// debeziumUnits are the meanings of a long for which Avro has no logical type.
var debeziumUnits = []string{"io.debezium.time.NanoTime", "io.debezium.time.MicroDuration", "io.debezium.time.NanoDuration"}

// or takes from other what m leaves open.
func (m meaning) or(other meaning) meaning {
	m.logical = cmp.Or(m.logical, other.logical)
	if m.scale == 0 && m.precision == 0 {
		m.scale, m.precision = other.scale, other.precision
	}
	return m
}

// meaning returns the stated meaning, unless it does not fit the type or leaves the values as they are.
func (n *node) meaning() meaning {
	m := n.stated
	fits := n.takes(m.logical) || (n.kind == "long" && slices.Contains(debeziumUnits, m.logical))
	switch {
	case !fits || m.logical == "uuid":
		return meaning{}
	case m.logical != "decimal":
		return meaning{logical: m.logical}
	case m.scale > m.precision: // readers then ignore the precision
		m.precision = 0
	}
	return m
}

// keepsMeaning reports whether a value of w means the same to a reader of r. A meaning cannot be added or removed either: the
// unit of a plain number is unknown, and a detour through one would allow any change.
func keepsMeaning(r, w *node) bool {
	reader, writer := r.meaning(), w.meaning()
	fits := reader.precision == 0 || reader.precision >= writer.precision
	widened := w.kind == "int" && r.kind == "long" && r.stated == w.stated && writer.logical == "" // the meaning now fits its type
	return widened || (reader.logical == writer.logical && reader.scale == writer.scale && fits)
}

// typeOf returns the type of a field, with the meaning that is stated beside it.
func (c *resolver) typeOf(f *field) *node { return c.inherit(f.node, f.stated) }

// elementsOf does the same for an array or map.
func (c *resolver) elementsOf(n *node) *node { return c.inherit(n.elements, n.stated) }

// inherit returns n, or a copy with the meaning of what encloses it, because other fields may share the node.
func (c *resolver) inherit(n *node, outer meaning) *node {
	if outer == (meaning{}) || n.kind == "record" || n.kind == "enum" || c.steps < 0 {
		return n
	}
	c.steps -= pairSteps + len(n.branches)
	own := *n
	own.stated, own.branches = n.stated.or(outer), slices.Clone(n.branches)
	for i, b := range n.branches {
		own.branches[i] = c.inherit(b, outer)
	}
	return &own
}
