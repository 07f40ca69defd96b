package catalog

// The source of a cluster link gives ids too, also after its last schema was copied, and records carry them here. So the first
// new id since a link's creation, failover or end reserves ids, as a restore does. Waiting for that id means that a failover needs no
// readable log, and that the reservation begins above all imports.

// linkGapName is the subject of the NOOP record that holds the last gap for which ids were reserved.
const linkGapName = "__kserver_link_gap"

// Linked returns a catalog whose plans avoid the ids of a link's source. gap is 0 if there never was a link. Otherwise it
// identifies the occasion, and enlarges the reservation: two sites that have taken over from each other must not land on the same id.
func (c *Catalog) Linked(gap int32) *Catalog {
	if gap == 0 || gap == c.linkGap {
		return c
	}
	linked := c.Clone()
	linked.dueLinkGap = gap
	return linked
}

// passSourceIDs moves the id of e past those of a link's source, if it is the first new one, and returns the reservation.
func (c *Catalog) passSourceIDs(e *entry) (records []Record, err error) {
	if c.dueLinkGap == 0 || e.id <= c.MaxID(e.subject) {
		return nil, nil
	}
	upTo, _ := c.LostIDs(0)
	records = append(c.ReserveLostIDs(upTo-lostIDs+c.dueLinkGap%lostIDs),
		key{Type: keyNoop, Subject: linkGapName}.record(subjectValue{MaxID: c.dueLinkGap}))
	after := c.Clone()
	for _, r := range records {
		if err := after.Apply(r); err != nil {
			return nil, err
		}
	}
	e.id, err = after.nextID(e.context)
	return records, err
}
