// Package clientlag asks a cluster, as one of its clients, what package lag needs to compute the lag of groups. It works
// with any Kafka cluster. See package lag for how to use both.
package clientlag
