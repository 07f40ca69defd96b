package console

import (
	"net/http"
	"slices"
	"strings"

	"kserver/client/records"
	"kserver/client/records/payload"
	"kserver/client/schemas"
	"kserver/schema"
	"kserver/schema/catalog"
)

// maxOffered limits the subjects, and the Protobuf messages, that the form offers.
const maxOffered = 200

// encoding says how the key or the value of a draft becomes bytes.
type encoding struct {
	Part string // "key" or "value"
	// Subject names the schema that encodes the text. Without one, the text is sent as it is.
	Subject string
	// Message is a Protobuf message, or "" for the first.
	Message string
	// Subjects and Messages are what the form offers.
	Subjects, Messages []string

	schema *payload.Schema
	// err is why it is unknown how to encode the text.
	err error
}

// chooseSchemas reads the subjects from the form. One that the form lacks is the topic's own, if there is one.
func (d *draft) chooseSchemas(v *visit) {
	c, visible, err := v.subjects()
	if err != nil {
		d.Unknown = explain(err).message
	}
	for part, e := range map[string]*encoding{"key": &d.KeyEncoding, "value": &d.ValueEncoding} {
		*e = encoding{Part: part, Subject: strings.TrimSpace(v.form.Get(part + "-subject")), Message: v.form.Get(part + "-message")}
		chosen := v.form.Has(part + "-subject")
		if err == nil {
			e.find(c, visible, d.Topic, chosen)
		} else if !chosen || e.Subject != "" {
			e.err = problem(http.StatusUnprocessableEntity,
				"The schema of the %s is unknown. To send the text as it is, leave its subject empty and send the form again.", part)
		}
	}
}

// subjects returns the cluster's schemas, and which subjects the user may see. If this broker serves no registry,
// another broker or another program may.
func (v *visit) subjects() (_ *catalog.Catalog, visible func(subject string) bool, _ error) {
	if v.handler.schemas != nil {
		c, err := v.catalog()
		return c, v.maySee, err
	}
	c, err := records.ReadCatalog(v.ctx, v.cluster.Client)
	return c, func(string) bool { return true }, readError("_schemas", err) // the user may read them all
}

// find sets the schema, and the subject unless the user has chosen it.
func (e *encoding) find(c *catalog.Catalog, visible func(string) bool, topic string, chosen bool) {
	usual := topic + "-" + e.Part
	if _, err := c.Version(usual, catalog.Latest, catalog.Live); visible(usual) && (err == nil || c.Alias(usual) != usual) {
		e.Subjects = []string{usual}
	}
	for subject := range c.Subjects(":*:"+topic+"-", catalog.Live) {
		// A subject that is named after a record does not say whether it is for keys. Most are for values.
		fits := belongsTo(subject, topic) && strings.HasSuffix(subject, "-key") == (e.Part == "key")
		if fits && subject != usual && len(e.Subjects) < maxOffered && visible(subject) {
			e.Subjects = append(e.Subjects, subject)
		}
	}
	// TopicRecordNameStrategy adds a full name, which has a namespace or begins with a capital. Others may be of another topic.
	if i := slices.IndexFunc(e.Subjects, func(s string) bool {
		_, name, _ := strings.Cut(s, topic+"-")
		return s == usual || name == e.Part || strings.Contains(name, ".") || name != strings.ToLower(name)
	}); !chosen && i >= 0 {
		e.Subject = e.Subjects[i]
	}
	if e.Subject == "" {
		return
	}
	if e.schema, e.err = records.Latest(c, e.Subject, visible); e.err != nil {
		e.schema = nil
		e.err = problem(http.StatusUnprocessableEntity, "The subject %s cannot encode the %s: %w", e.Subject, e.Part, e.err)
	} else if names := e.schema.Parsed.Names(); len(names) > 1 {
		e.Messages = names[:min(len(names), maxOffered)]
	}
}

// Schema describes the schema for the form, or returns "".
func (e encoding) Schema() string {
	if e.schema == nil {
		return ""
	}
	return string(e.schema.Type) + " schema " + e.schema.String()
}

// encode returns the bytes of a key or value that is not null.
func (e encoding) encode(text string, headers []draftHeader) ([]byte, error) {
	if e.schema == nil {
		return []byte(text), e.err
	}
	encoder, err := schemas.NewEncoder(e.schema.ID, e.schema.Parsed, e.Message)
	if err != nil {
		return nil, err
	}
	encode, idHeader := encoder.Encode, schema.ValueHeader
	if e.Part == "key" {
		encode, idHeader = encoder.EncodeKey, schema.KeyHeader
	}
	if slices.ContainsFunc(headers, func(h draftHeader) bool { return h.Key == idHeader }) {
		return nil, problem(http.StatusBadRequest, "Remove the header %s: consumers would use it instead of the schema's id.", idHeader)
	}
	b, err := encode([]byte(text))
	if err != nil {
		return nil, problem(http.StatusUnprocessableEntity, "The %s does not match the schema %s: %w.", e.Part, e.schema, err)
	}
	return b, nil
}

// preview decodes the result of encode again, as the page of a message would.
func (e encoding) preview(b []byte) payload.Shown {
	var known payload.Schemas
	if e.schema != nil {
		known = onlySchema{e.schema}
	}
	shown := payload.Show(payload.Input{Bytes: b, Key: e.Part == "key"}, known)
	shown.Truncate(maxPageText)
	return shown
}

// onlySchema implements payload.Schemas for bytes whose schema is known.
type onlySchema struct{ schema *payload.Schema }

func (o onlySchema) ByID(schema.ID, string) (*payload.Schema, error) { return o.schema, nil }
func (onlySchema) ByFingerprint([8]byte) (*payload.Schema, error)    { return nil, nil }
