package producer

import "iter"

// table maps producer ids to entries. Most partitions have at most one producer, which is
// stored without a map.
type table struct {
	id   int64  // producer id of the entry in the field "one"
	one  *entry // the only producer, or nil
	many map[int64]*entry
}

// get returns the producer of that id, or nil.
func (t *table) get(id int64) *entry {
	if t.one != nil && t.id == id {
		return t.one
	}
	return t.many[id]
}

// add adds a producer, which must not be in the table.
func (t *table) add(id int64, e *entry) {
	if t.len() == 0 {
		t.id, t.one = id, e
		return
	}
	if t.many == nil {
		t.many = make(map[int64]*entry)
	}
	if t.one != nil {
		t.many[t.id], t.one = t.one, nil
	}
	t.many[id] = e
}

// remove removes a producer, which must be in the table.
func (t *table) remove(id int64) {
	if t.one != nil {
		*t = table{}
		return
	}
	delete(t.many, id)
	if len(t.many) == 0 {
		t.many = nil
	}
}

func (t *table) len() int {
	if t.one != nil {
		return 1
	}
	return len(t.many)
}

// all iterates in unspecified order. The current producer may be removed during iteration.
func (t *table) all() iter.Seq2[int64, *entry] {
	return func(yield func(int64, *entry) bool) {
		if t.one != nil {
			yield(t.id, t.one)
			return
		}
		for id, e := range t.many {
			if !yield(id, e) {
				return
			}
		}
	}
}
