// Package txnlink carries transactions between brokers: the leader of a partition asks the coordinator of a producer
// whether the partition belongs to its transaction, and the coordinator has leaders write transaction markers.
//
//	leader of the data                         leader of __transaction_state
//	  Produce, TxnOffsetCommit -- Enlist --------> txn.Coordinator
//	  Markers.Serve <------- Link.WriteMarkers ------+
//
// A broker refuses markers that come late, when their coordinator has given them up and sent others (attempts.go).
// It aborts hanging transactions (hanging.go) once their coordinators have stated that they do not have them (inquiry.go).
//
// Requests to this broker itself are function calls. All others go over the connections of peer.
package txnlink
