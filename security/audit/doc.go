// Package audit writes down who logged in, who was refused what, and who changed the metadata of the cluster: one line of
// JSON for each event.
//
// Its volume is bounded. Of equal events of one client the first is written at once, and the others are counted for a
// minute, after which one line says how many there were. A Log remembers so many different events, and has room for so many
// lines that wait for the disk; what is more is counted, and the next line tells how many events are missing.
// A quarter of both is kept for successes, so that a flood of refusals does not hide them.
//
// Nobody waits for a Log: Record puts a line into a queue, and a goroutine writes it.
package audit
