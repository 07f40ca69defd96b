package controller

import (
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/policy"
	"kserver/protocol"
)

// TopicRef identifies a topic by name or by id, as in DeleteTopics v6. Exactly one must be set.
type TopicRef struct {
	Name *string
	ID   metadata.UUID
}

// DeleteResult is the result for one TopicRef. Name and ID are both set if the topic was found;
// otherwise they are copied from the request.
type DeleteResult struct {
	Name *string
	ID   metadata.UUID
	Err  *protocol.Error
}

// DeleteTopics deletes each topic independently. done gets the results in request order; a duplicate
// topic gets a single result, an error. After the timeout every result is REQUEST_TIMED_OUT, but the
// topics may still be deleted.
func (c *Controller) DeleteTopics(timeout time.Duration, refs []TopicRef, permit Permit, done func([]DeleteResult)) {
	if c.cfg.DisableDelete {
		done(failRefs(refs, &protocol.Error{Code: protocol.TopicDeletionDisabled}))
		return
	}
	changeEach(c, timeout, false,
		func(image *metadata.MetadataImage) ([]DeleteResult, []metadata.Record) {
			return planDeletes(image, refs, permit)
		},
		func(err error) []DeleteResult { return failRefs(refs, err) }, done)
}

// failRefs returns the same error for every topic of a request.
func failRefs(refs []TopicRef, err error) []DeleteResult {
	results := make([]DeleteResult, len(refs))
	for i, ref := range refs {
		results[i] = DeleteResult{Name: ref.Name, ID: ref.ID, Err: asError(err)}
	}
	return results
}

// planDeletes validates a request and returns its results and the records of the valid deletions.
func planDeletes(image *metadata.MetadataImage, refs []TopicRef, permit Permit) ([]DeleteResult, []metadata.Record) {
	names, ids := make(map[string]int, len(refs)), make(map[metadata.UUID]int, len(refs))
	for _, ref := range refs {
		switch {
		case ref.Name != nil && ref.ID.IsZero():
			names[*ref.Name]++
		case ref.Name == nil && !ref.ID.IsZero():
			ids[ref.ID]++
		}
	}
	results := make([]DeleteResult, 0, len(refs))
	var records, notes []metadata.Record
	for _, ref := range refs {
		if ref.Name != nil && names[*ref.Name] < 0 || ref.Name == nil && ids[ref.ID] < 0 {
			continue // duplicate, already has a result
		}
		t, err := findDeletable(image, ref, names, ids)
		if err == nil && holdsRegistry(image, t) {
			err = checkRegistryDeletion(image, t)
		}
		if err == nil {
			err = policy.CheckUnprotected(image, t.Name, "be deleted")
		}
		if err == nil {
			err = permit.check(len(t.Partitions))
		}
		result := DeleteResult{Name: ref.Name, ID: ref.ID, Err: err}
		if t != nil {
			name := t.Name
			result.Name, result.ID = &name, t.ID
		}
		if err == nil {
			records = append(records, &metadata.RemoveTopicRecord{ID: t.ID})
			notes = append(notes, image.TopicNotes(t).Clear()...)
		}
		results = append(results, result)
	}
	return results, append(records, notes...)
}

// findDeletable looks up the topic of ref. names and ids count how often the request mentions each
// name and id. findDeletable negates the count of a duplicate, to mark that the duplicate already has
// a result. It may return both a topic and an error.
func findDeletable(image *metadata.MetadataImage, ref TopicRef, names map[string]int, ids map[metadata.UUID]int) (*metadata.Topic, *protocol.Error) {
	switch {
	case ref.Name == nil && ref.ID.IsZero():
		return nil, protocol.Errorf(protocol.InvalidRequest, "Neither topic name nor id were specified.")
	case ref.Name != nil && !ref.ID.IsZero():
		return nil, protocol.Errorf(protocol.InvalidRequest, "You may not specify both topic name and topic id.")
	case ref.Name == nil:
		if ids[ref.ID] > 1 {
			ids[ref.ID] = -1
			return nil, protocol.Errorf(protocol.InvalidRequest, "Duplicate topic id.")
		}
		t, ok := image.TopicByID(ref.ID)
		if !ok {
			return nil, unknown(protocol.UnknownTopicID)
		}
		if names[t.Name] == 1 {
			names[t.Name], ids[t.ID] = -1, -1
			return t, errNameAndID
		}
		return t, nil
	}
	if names[*ref.Name] > 1 {
		names[*ref.Name] = -1
		return nil, protocol.Errorf(protocol.InvalidRequest, "Duplicate topic name.")
	}
	t, ok := image.Topic(*ref.Name)
	if !ok {
		return nil, unknown(protocol.UnknownTopicOrPartition)
	}
	if ids[t.ID] != 0 {
		names[t.Name], ids[t.ID] = -1, -1
		return t, errNameAndID
	}
	return t, nil
}

// unknown returns an error with the default message of its code. Kafka includes that message for some
// errors, such as an unknown topic.
func unknown(code protocol.ErrorCode) *protocol.Error {
	return &protocol.Error{Code: code, Message: code.Message()}
}

// errNameAndID is the error for a topic that a request lists both by name and by id.
var errNameAndID = protocol.Errorf(protocol.InvalidRequest, "The provided topic name maps to an ID that was already supplied.")
