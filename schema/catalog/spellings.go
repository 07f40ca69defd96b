package catalog

import "strings"

// Registries spell the key of one item in different ways. Compaction compares bytes, so each spelling that has a value
// in the log needs its own tombstone, or the item comes back when the other tombstones expire. Here, the name of an
// item is the spelling that we write. No name is a prefix of another.

// noteKey records that the log has a value, or a tombstone, under a spelling of a name. existed says whether the
// item existed before that record.
func (c *Catalog) noteKey(name, spelling string, existed, isValue bool) {
	if !c.hasSpellings(name) {
		if spelling == name {
			return
		}
		if existed {
			c.spellings.set(c.owner, name+name, struct{}{})
		}
	}
	if isValue {
		c.spellings.set(c.owner, name+spelling, struct{}{})
	} else {
		c.spellings.delete(c.owner, name+spelling)
	}
	if !isValue && c.hasSpellings(name) {
		c.orphans.set(c.owner, name, struct{}{})
	} else {
		c.orphans.delete(c.owner, name)
	}
}

// noteCleared records that an item was deleted without a tombstone.
func (c *Catalog) noteCleared(name string) {
	if !c.hasSpellings(name) {
		c.spellings.set(c.owner, name+name, struct{}{})
	}
	c.orphans.set(c.owner, name, struct{}{})
}

func (c *Catalog) hasSpellings(name string) bool {
	return c.spellings.rows.first(rowsWithPrefix[struct{}](name)) != nil
}

// tombstones returns the records that delete an item for good, if it exists.
func (c *Catalog) tombstones(k key) []Record {
	if name := k.String(); c.exists(k) || c.orphans.has(name) {
		return c.tombstonesOf(name)
	}
	return nil
}

// unset is tombstones, with at least one record. A plan without records would also succeed on a stale catalog.
func (c *Catalog) unset(k key) []Record { return c.tombstonesOf(k.String()) }

func (c *Catalog) tombstonesOf(name string) (records []Record) {
	for r := range c.spellings.rows.all(rowsWithPrefix[struct{}](name)) {
		records = append(records, Record{Key: []byte(strings.TrimPrefix(r.key, name))})
	}
	if records == nil {
		return []Record{{Key: []byte(name)}}
	}
	return records
}

func (c *Catalog) exists(k key) bool {
	switch k.Type {
	case keySchema:
		return c.versions.first(ofVersion(k.Subject, k.Version)) != nil
	case keyConfig:
		return c.configs.has(k.Subject)
	case keyMode:
		return c.modes.has(k.Subject)
	}
	return c.declared.has(k.Context)
}

// maxRepairs is about how many tombstones one call of Repairs returns.
const maxRepairs = 1000

// Repairs returns records that do not change the state, but keep compaction from changing it: the highest ids, if
// no record holds them, and the tombstones that another registry has left out. Write them before any plan, until
// there are none.
func (c *Catalog) Repairs() []Record {
	var records []Record
	for context, ids := range c.ids.all() {
		if ids.max > ids.recorded && c.byID.first(ofID(context, ids.max)) == nil {
			records = append(records, maxIDRecord(context, ids.max))
		}
	}
	for name := range c.orphans.all() {
		if records = append(records, c.tombstonesOf(name)...); len(records) >= maxRepairs {
			break
		}
	}
	return records
}
