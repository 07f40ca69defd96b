package schemacheck

import (
	"errors"
	"fmt"
	"slices"

	"kserver/cluster/configs"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
	"kserver/schema"
	"kserver/schema/store"
)

// ErrUnresolved means that a batch can be judged only after Resolve.
var ErrUnresolved = errors.New("schemacheck: the batch has unknown schema ids")

// Check validates the batches of one request. It implements engine.Inspector, and is not safe for
// concurrent use.
type Check struct {
	v     *Validator
	topic string
	rules configs.SchemaValidation

	pending []claim         // the unknown ids of the last batch
	valid   map[claim]bool  // the results of Resolve
	rounds  int             // the calls of Resolve
	failed  *protocol.Error // why Resolve has failed; it is not tried again
}

// claim says that an id is registered under a subject.
type claim struct {
	id      schema.ID
	subject store.Subject
}

// NewCheck returns the Check for a request.
func (v *Validator) NewCheck() *Check { return &Check{v: v} }

// SetTopic says which topic the next batches are for.
func (c *Check) SetTopic(name string, rules configs.SchemaValidation) { c.topic, c.rules = name, rules }

// field is the key or the value of the records of one batch.
type field struct {
	name, header string
	validated    bool
	subject      store.Subject
	// accepted is the last valid id. The records of a batch mostly have the same.
	accepted schema.ID
}

var strategies = [...]store.Strategy{
	configs.TopicName: store.TopicName, configs.RecordName: store.RecordName, configs.TopicRecordName: store.TopicRecordName,
}

func (c *Check) field(name, header string, strategy configs.SubjectStrategy) field {
	return field{
		name: name, header: header, validated: strategy != configs.NotValidated,
		subject: store.Subject{Topic: c.topic, Key: header == schema.KeyHeader, Strategy: strategies[strategy]},
	}
}

// Inspect implements engine.Inspector. Errors: ErrUnresolved, *recordbatch.InvalidError, and a
// retriable *protocol.Error.
func (c *Check) Inspect(b recordbatch.Batch, limit int64) error {
	key, value := c.field("key", schema.KeyHeader, c.rules.Key), c.field("value", schema.ValueHeader, c.rules.Value)
	c.pending = c.pending[:0]
	var listed []recordbatch.RecordError
	index, rejected := 0, 0
	for r, err := range b.Records(limit) {
		if err != nil {
			return &recordbatch.InvalidError{
				Kind: recordbatch.KindInvalidRecord, Message: "Cannot read the records: " + err.Error(), Cause: err,
			}
		}
		f := &key
		id, ok := c.judge(f, &r, r.Key)
		if ok {
			f = &value
			id, ok = c.judge(f, &r, r.Value)
		}
		if !ok {
			if rejected++; rejected <= recordbatch.MaxRecordErrors {
				listed = append(listed, recordbatch.RecordError{Index: index, Message: f.explain(id)})
			}
		}
		index++
	}
	// One round of Resolve completes the list of errors, but further ones are not worth their time.
	switch unknown := len(c.pending) > 0; {
	case unknown && c.failed == nil && (rejected == 0 || c.rounds == 0):
		return ErrUnresolved
	case rejected > 0:
		c.v.rejected.Add(int64(rejected))
		return &recordbatch.InvalidError{Kind: recordbatch.KindInvalidRecord, Records: listed, Message: fmt.Sprintf(
			"Topic %s validates schemas, and rejected %d of %d records. %s", c.topic, rejected, index, listed[0].Message)}
	case unknown:
		c.v.deferred.Add(1)
		return c.failed
	}
	return nil
}

// judge returns false if data, a key or a value of r, must be rejected. id is zero if it has none. An
// unknown id passes, and is added to c.pending.
func (c *Check) judge(f *field, r *recordbatch.Record, data []byte) (id schema.ID, ok bool) {
	if !f.validated || data == nil {
		return id, true
	}
	if r.HeaderCount() > 0 {
		for h := range r.Headers() { // as for deserializers, the last header overrides the prefix
			if h.Key == f.header && h.Value != nil {
				data = h.Value
			}
		}
	}
	if id, _, ok = schema.CutID(data); !ok || id == (schema.ID{}) {
		return schema.ID{}, false
	}
	if id == f.accepted {
		return id, true
	}
	claim := claim{id, f.subject}
	valid, known := c.valid[claim]
	if !known {
		verdict := c.v.Schemas.Check(id, f.subject)
		valid, known = verdict == store.Valid, verdict != store.Unknown
	}
	if valid {
		f.accepted = id
	} else if !known && len(c.pending) < maxPending && !slices.Contains(c.pending, claim) {
		c.pending = append(c.pending, claim)
	}
	return id, valid || !known
}

// explain says why a record was rejected. id is zero if it has none.
func (f *field) explain(id schema.ID) string {
	if id == (schema.ID{}) {
		return fmt.Sprintf("The %s has no schema id, in its first bytes or in the header %s: use a serializer for the schema registry.",
			f.name, f.header)
	}
	subject := fmt.Sprintf("%s-%s", f.subject.Topic, f.name)
	switch f.subject.Strategy {
	case store.RecordName:
		subject = "that has the name of its record"
	case store.TopicRecordName:
		subject = f.subject.Topic + "-<name of its record>"
	}
	return fmt.Sprintf("The %s's schema %s is not registered under the subject %s.", f.name, id, subject)
}

// Failed reports whether err says that a batch could not be validated, so that its producer will send it again. c may be nil.
func (c *Check) Failed(err error) bool {
	return c != nil && c.failed != nil && errors.Is(err, c.failed)
}
