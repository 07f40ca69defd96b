// Package migrate examines a running cluster before and during its migration from Apache Kafka to kserver.
// It sends only requests that change nothing.
//
//	survey --> Cluster --+--> Decide --> Status   which node runs what, the next step, the way back
//	                     +--> Check  --> Report   what would block the migration, or change
//
// The survey uses Kafka's own APIs. ApiVersions tells kserver from Kafka, and needs no login. DescribeQuorum
// tells which nodes have the metadata log; a standby appears there as the observer
// protocol.StandbyIDBase + node.id. Metadata and DescribeCluster give the brokers and the partitions.
// While the quorum has no leader, the survey asks kserver's controllers with DescribeTakeover instead.
//
// Decide is a pure function, and holds the order of the migration. Package configs judges the settings.
package migrate
