// Package disk looks after one log directory: whether its disk works, hangs or is full, how its files are synced, and how deleted
// files are removed. It knows neither logs nor segments. Its locks are leaf locks.
package disk
