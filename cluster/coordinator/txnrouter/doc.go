// Package txnrouter carries transaction requests between brokers. A partition leader asks the
// transaction coordinator to add the partition to a transaction, or to verify that it was added. The
// coordinator asks partition leaders to write transaction markers.
//
//	leader of the data                         leader of __transaction_state
//	  Produce, TxnOffsetCommit -- AddPartitions -> txn.Coordinator
//	  Markers.Write <------- Router.WriteMarkers ------+
//
// A broker rejects late markers from a request that the coordinator has abandoned and sent again
// (attempts.go). It aborts hanging transactions (hanging.go) once the coordinators have confirmed that
// they do not know them (inquiry.go).
//
// Requests to this broker itself are function calls. All others use the connections of package peer.
package txnrouter
