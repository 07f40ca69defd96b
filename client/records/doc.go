// Package records searches the records of a topic, for display.
//
// It is an ordinary client without a consumer group, and writes nothing to the cluster. A search
// starts at a place (an offset per partition) and goes forward or backward in time, over one or
// several partitions, until it has found enough or reaches its cost limit. The result has the place
// to continue from, as a short text that fits in a URL. No state is kept between searches.
//
// # Files
//
//	query.go    the query, the result and the limits
//	search.go   the search: several partitions merged by timestamp
//	cursor.go   one partition, forward or backward
//	topic.go    fetch requests
//	match.go    which records match; key.go finds keys, text.go finds text, filter.go compares fields
//	outcome.go  which of the records found were aborted
//	place.go    places as text
//	schemas.go  the schemas that a registry stores in the cluster
//	registry.go the schemas of the registry in this process
//	subjects.go the latest schema of a subject, for writing records
//
// Package payload decodes the bytes of a key or value.
package records
