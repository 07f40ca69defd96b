package catalog

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
)

// maxIDName is the subject, in each context, of the NOOP record that holds the context's highest id. Confluent's
// registry and Karapace skip the record, and its key has an order of fields that Karapace takes as canonical.
const maxIDName = "__kserver_max_id"

// reservedIDName is the subject of the NOOP record that reserves ids in all contexts.
const reservedIDName = "__kserver_reserved_id"

const (
	// lostIDs is how many ids a registry may have given after its last backup.
	lostIDs = 1_000_000
	// maxFollowedID keeps a context with very high imported ids from using up the ids of all others.
	maxFollowedID = math.MaxInt32 / 2
)

// idRange says which ids of a context are used up.
type idRange struct {
	// max is the highest id that was given or reserved. It never decreases.
	max int32
	// recorded is the id in the context's NOOP record.
	recorded int32
}

// MaxID returns the highest id that was given or reserved in the context of a subject.
func (c *Catalog) MaxID(subject string) int32 {
	context, _ := Split(subject)
	ids, _ := c.ids.get(context)
	return ids.max
}

// MaxIDs returns the highest id of each context.
func (c *Catalog) MaxIDs() map[string]int32 {
	maxIDs := make(map[string]int32, c.ids.rows.len)
	for context, ids := range c.ids.all() {
		maxIDs[context] = ids.max
	}
	return maxIDs
}

// RaiseIDs changes the catalog so that it gives none of the ids that another has given, whose MaxIDs these are.
// Repairs then returns the records that make this last. It returns the entries that were higher than its own.
func (c *Catalog) RaiseIDs(maxIDs map[string]int32) (raised map[string]int32) {
	raised = map[string]int32{}
	for context, id := range maxIDs {
		if ids, _ := c.ids.get(context); id > ids.max {
			c.raiseID(context, id)
			raised[context] = id
		}
	}
	return raised
}

// ReserveIDs plans that no id up to maxID is given to a new schema in the context of a subject. It is the remedy
// for a log that has lost its last records.
func (c *Catalog) ReserveIDs(subject string, maxID int32) ([]Record, error) {
	subject, err := qualifyNew(subject, true)
	if err != nil {
		return nil, err
	}
	if now := c.MaxID(subject); maxID < now || maxID == math.MaxInt32 {
		return nil, refuse(NotPermitted, "The highest id is %d. It can only be raised, and to less than %d.", now, math.MaxInt32)
	}
	context, _ := Split(subject)
	return []Record{maxIDRecord(context, maxID)}, nil
}

// LostIDs returns the id up to which a registry may have given ids, if c is its backup and it gave them above reserved. That
// holds for all contexts, because the backup may lack a whole context, except for those in higher, which has their MaxID.
func (c *Catalog) LostIDs(reserved int32) (upTo int32, higher map[string]int32) {
	upTo, higher = max(reserved, c.reserved), map[string]int32{}
	for context, ids := range c.ids.all() {
		if ids.max > maxFollowedID {
			higher[context] = ids.max
		} else {
			upTo = max(upTo, ids.max)
		}
	}
	return pastLostIDs(upTo), higher
}

func pastLostIDs(id int32) int32 { return int32(min(int64(id)+lostIDs, math.MaxInt32-1)) }

// ReserveLostIDs plans that none of the LostIDs is given to a new schema.
func (c *Catalog) ReserveLostIDs(reserved int32) []Record {
	upTo, higher := c.LostIDs(reserved)
	records := []Record{key{Type: keyNoop, Subject: reservedIDName}.record(subjectValue{MaxID: upTo})}
	for _, context := range slices.Sorted(maps.Keys(higher)) {
		records = append(records, maxIDRecord(context, max(higher[context], pastLostIDs(higher[context]))))
	}
	return records
}

// OnlyIDs returns a catalog without schemas that has used up the same ids.
func (c *Catalog) OnlyIDs() *Catalog {
	ids := New(c.parser)
	ids.RaiseIDs(c.MaxIDs())
	return ids.Above(c.reserved)
}

// Above returns a catalog whose plans give new schemas ids above reserved, in all contexts.
func (c *Catalog) Above(reserved int32) *Catalog {
	if reserved <= c.reserved {
		return c
	}
	above := c.Clone()
	above.reserved = reserved
	return above
}

func (c *Catalog) nextID(context string) (int32, error) {
	ids, _ := c.ids.get(context)
	if ids.max = max(ids.max, c.reserved); ids.max == math.MaxInt32 {
		return 0, refuse(NotPermitted, "The context '%s' has used up its ids: register the schema in another context.", context)
	}
	return ids.max + 1, nil
}

// raiseID also makes the context known to c.ids.
func (c *Catalog) raiseID(context string, id int32) {
	if ids, known := c.ids.get(context); !known || id > ids.max {
		c.ids.set(c.owner, context, idRange{max(id, 0), ids.recorded})
	}
}

func maxIDRecord(context string, id int32) Record {
	return key{Type: keyNoop, Subject: Join(context, maxIDName)}.record(subjectValue{MaxID: id})
}

func (c *Catalog) applyMaxID(k key, value []byte) error {
	context, name := Split(k.Subject)
	if name != maxIDName && k.Subject != reservedIDName && k.Subject != linkGapName {
		return nil
	}
	var v subjectValue // a tombstone records no id, so Repairs writes the record again
	if value != nil {
		if err := json.Unmarshal(value, &v); err != nil {
			return fmt.Errorf("invalid record of the highest id: %w", err)
		}
	}
	switch name {
	case reservedIDName:
		c.reserved = max(c.reserved, v.MaxID)
	case linkGapName:
		c.linkGap = v.MaxID
	default:
		c.raiseID(context, v.MaxID)
		ids, _ := c.ids.get(context)
		c.ids.set(c.owner, context, idRange{ids.max, max(v.MaxID, 0)})
	}
	return nil
}

// hardDelete returns the records that remove versions of one context for good, after one that keeps their ids
// used up.
func (c *Catalog) hardDelete(entries []*entry) []Record {
	var records []Record
	if len(entries) > 0 {
		if ids, _ := c.ids.get(entries[0].context); ids.max > ids.recorded {
			records = append(records, maxIDRecord(entries[0].context, ids.max))
		}
	}
	for _, e := range entries {
		records = append(records, c.tombstones(e.key())...)
	}
	return records
}
