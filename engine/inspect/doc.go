// Package inspect describes a log directory and finds damage in it, for kserver inspect and
// kserver adopt. The directory may have been written by kserver or by Kafka.
//
// It opens files read-only and takes no lock. It does not use a running engine or the cluster
// metadata; it predicts from the files alone what the next startup would do.
//
// The functions keep no state and may be called concurrently.
package inspect
