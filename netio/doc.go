// Package netio is the server's network layer: event loops, listeners, connections, framing,
// response ordering, timers and limits. It moves bytes and descriptors and knows nothing of Kafka.
// In both directions, a frame is a 4-byte big-endian length followed by that many bytes.
//
// A Server has a few Loops. Each Loop is a goroutine, locked to its thread, that owns its
// connections and their memory and serves them run-to-completion. It passes complete frames to the
// Handler, which responds through the Request, at once or later. There is no goroutine per
// connection or request. One iteration of a loop is called a turn.
//
//	                 Handler.Request(r)                r.Respond()
//	socket -> input ------------------> handler ... -> slot queue -> output -> socket
//	          frames out of shared      any order      arrival       memory: send
//	          receive buffers                          order         ranges: sendfile
//
// Two drivers implement one small interface to the kernel (driver.go): io_uring with multishot
// receives and batched sends, and edge-triggered epoll with direct system calls. All other code is
// shared. New chooses the driver, and Server.Backend reports the choice.
//
// A listener may use TLS. Each handshake runs on a short-lived goroutine, so a loop sees only
// established connections. After the handshake, crypto/tls runs on the loop and works on memory
// buffers. If the kernel supports TLS, it encrypts the output, and file ranges are still sent with
// sendfile.
//
// # Concurrency
//
// Handler methods run on the connection's loop. So do all methods of Conn, Request and Response,
// unless they say otherwise. Other goroutines reach a loop only through Loop.Post. Server's methods
// may be called from any goroutine that is not a loop.
//
// Lock order: Server.mu, Server.admissionMu, handshakes.mu. mailbox.mu is a leaf lock.
// Server.mu is held during Listen, Accept, Start and Close, and while Shutdown posts to the loops.
//
// The process should run with GOMAXPROCS >= 2. A loop that sleeps in the kernel keeps its P until
// the scheduler takes it away; with a single P, all other goroutines are blocked until then.
//
// # Memory
//
// Frames and responses live in a per-loop arena of mapped memory outside the Go heap (arena.go). An
// idle connection owns no arena memory. Received bytes are charged to a server-wide budget as they
// arrive. DESIGN.md describes the data paths, the invariants and the non-obvious decisions.
package netio
