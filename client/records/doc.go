// Package records finds records in the topics of a cluster, for people who look at them.
//
// It is a client like any other, without a group: it commits nothing and leaves no trace in the cluster. A search begins at a
// place and goes on or back in time, over one partition or several at once, until it has found enough or has read as much as one
// answer may cost. Then its result has the place to go on from, as a short text that fits into a link. Nothing is kept between
// two calls.
//
// # Files
//
//	query.go    what to look for, and the limits
//	search.go   the search: several partitions merged by time
//	cursor.go   one partition, on or back
//	topic.go    fetch requests, and the pace at which they are sent
//	match.go    which records are wanted
//	place.go    places as text
//	schemas.go  the schemas that a registry keeps in the cluster
//
// Package payload below says what the bytes of a key or value mean.
package records
