package metrics

import "strconv"

// network registers the metrics of the event loops (netio.Stats).
func (c *catalogue) network(src *Sources) {
	connections := c.gauge("network_connections", "Open connections from clients and other brokers.")
	accepted := c.counter("network_connections_accepted_total", "Connections accepted.")
	refused := c.counter("network_connections_refused_total", "Connections rejected and closed immediately, by reason: ip (max.connections.per.ip), rate (connection creation rate limit).", "reason")
	crowded := c.counter("network_connections_crowded_out_total",
		"Idle connections closed so that a listener for other nodes could accept a connection.")
	full := c.counter("network_accepts_full_total", "Times that a listener stopped accepting connections because the connection limit was reached (max.connections).")
	rests := c.counter("network_accepts_rested_total", "Connections accepted with a delay because of a connection creation rate limit.")
	acceptErrors := c.counter("network_accept_errors_total", "Errors when accepting a connection, usually because too many files are open.")
	closed := c.counter("network_connections_closed_total", "Connections closed by the broker, by reason: "+
		"idle (connections.max.idle.ms), unread_answers (the client does not read its responses), "+
		"memory_short (request memory was exhausted), slow_frame (a request arrived too slowly), "+
		"frame_length (a request is larger than socket.request.max.bytes), request_limit (the log names another limit), "+
		"tls_key_limit and tls_key_update (the connection needed new TLS keys), short_frame, malformed_request, unserved_api and others.",
		"reason")
	logins := c.counter("network_logins_total", "SASL authentications, by result: new, renewed (re-authentication, connections.max.reauth.ms), refused (authentication failed).", "result")

	handshaking := c.gauge("network_tls_handshakes_open", "TLS handshakes in progress.")
	handshakes := c.counter("network_tls_handshakes_total", "Successful TLS handshakes.")
	failures := c.counter("network_tls_handshake_failures_total", "Failed TLS handshakes, by cause: plaintext (the client did not use TLS), timeout, client_gone, refused_by_client (often because of the broker's certificate), client_certificate, negotiation (no common TLS version or cipher suite), other.", "cause")
	crowdedTLS := c.counter("network_tls_handshakes_full_total", "Times that a listener stopped accepting connections because too many TLS handshakes were in progress.")
	tlsErrors := c.counter("network_tls_errors_total", "Connections closed because the client sent invalid TLS data.")
	encrypted := c.counter("network_tls_sent_bytes_total", "Bytes sent over TLS, by where they were encrypted: kernel (kernel TLS, which does not need to copy records), process (the broker process).", "encrypted_by")

	frames := c.counter("network_requests_received_total", "Requests received.")
	in := c.counter("network_received_bytes_total", "Bytes received from clients and other brokers.")
	out := c.counter("network_sent_bytes_total", "Bytes sent to clients and other brokers, by path: memory (copied by the broker process), sendfile (records sent from the page cache with zero-copy).", "path")
	copied := c.counter("network_copied_file_bytes_total", "Record bytes sent without zero-copy, by reason: small (a copy is cheaper), unsendable (sendfile cannot be used, or sendfile.enable is false).", "reason")
	blocked := c.counter("network_socket_full_total", "Times that a response had to wait because the socket send buffer was full: the client had not read earlier data yet.")
	cold := c.counter("network_cold_waits_total", "Times that a response waited for its records to be read from disk.")
	stalls := c.counter("network_send_stalls_total", "Times that sending records blocked an event loop for more than 1 ms, because the kernel had to read the records from disk or another process was using the CPU.")
	stalled := c.counter("network_send_stalled_seconds_total", "Time that event loops were blocked while sending records.")

	pauses := c.counter("network_read_pauses_total", "Times that the broker paused reading from a connection, for any reason.")
	budgetPauses := c.counter("network_budget_pauses_total", "Times that the broker paused reading from a connection because request memory was exhausted (queued.max.request.bytes).")
	input := c.gauge("network_request_memory_bytes", "Memory currently used by requests and responses.")
	budget := c.gauge("network_request_memory_limit_bytes", "Memory limit for requests and responses (queued.max.request.bytes). When the limit is reached, clients wait.")
	arena := c.gauge("network_buffer_bytes", "Memory of the network input and output buffers in use.")
	cached := c.gauge("network_buffer_cached_bytes", "Memory of free network buffers that are kept for reuse. "+
		"Buffers of at least a page are returned to the operating system within 10 seconds of their last use.")
	exhausted := c.counter("network_buffers_exhausted_total", "Times that no receive buffer was available (io_uring).")

	turns := c.counter("network_loop_turns_total", "Event loop iterations. Each iteration polls for new requests.")
	busy := c.counter("network_loop_busy_seconds_total", "Busy time of an event loop (network thread). Its rate is the utilization, as a fraction of one CPU.", "loop")
	longest := c.gauge("network_loop_longest_turn_seconds", "Longest time that an event loop did not poll for new requests, in the last one to two minutes.", "loop")
	wakeups := c.counter("network_loop_wakeups_total", "Times that another thread woke an event loop.")
	enters := c.counter("network_enters_total", "System calls that wait for I/O (io_uring_enter or epoll_wait).")
	submitted := c.counter("network_submissions_total", "Operations submitted to the kernel (io_uring).")
	completed := c.counter("network_completions_total", "I/O results returned by the kernel (io_uring completions or epoll events).")
	overflow := c.counter("network_completion_overflows_total", "Times that the completion queue overflowed (io_uring).")

	c.section(func(s *sink) {
		n := src.Network()
		s.count(connections, n.Connections)
		s.count(accepted, n.Accepted)
		s.count(refused, n.RejectedPerIP, "ip")
		s.count(refused, n.RejectedRate, "rate")
		s.count(crowded, n.CrowdedOut)
		s.count(full, n.AcceptsFull)
		s.count(rests, n.AcceptRests)
		s.count(acceptErrors, n.AcceptErrors)
		for reason, n := range src.Closed() {
			s.count(closed, n, reason)
		}
		for result, n := range src.Logins() {
			s.count(logins, n, result)
		}

		s.count(handshaking, n.Handshakes)
		s.count(handshakes, n.HandshakesDone)
		for cause, n := range src.HandshakeFailures() {
			s.count(failures, n, cause)
		}
		s.count(crowdedTLS, n.HandshakesFull)
		s.count(tlsErrors, n.TLSErrors)
		s.count(encrypted, n.BytesKernelTLS, "kernel")
		s.count(encrypted, n.BytesEncrypted, "process")

		s.count(frames, n.Frames)
		s.count(in, n.BytesReceived)
		s.count(out, n.BytesMemory, "memory")
		s.count(out, n.BytesSendfile, "sendfile")
		s.count(copied, n.BytesCopied, "small")
		s.count(copied, n.BytesUnsendable, "unsendable")
		s.count(blocked, n.SocketFull)
		s.count(cold, n.ColdWaits)
		s.count(stalls, n.SendStalls)
		s.put(stalled, n.SendStalled.Seconds())

		s.count(pauses, n.ReadPauses)
		s.count(budgetPauses, n.BudgetPauses)
		s.count(input, n.InputBytes)
		s.count(budget, src.InputBudget)
		s.count(arena, n.ArenaBytes)
		s.count(cached, n.ArenaCached)
		s.count(exhausted, n.BufferExhausted)

		s.count(turns, n.Turns)
		for i, d := range src.Busy() {
			s.put(busy, d.Seconds(), itoa(int32(i)))
		}
		for i, d := range src.LongestTurns() {
			s.put(longest, d.Seconds(), itoa(int32(i)))
		}
		s.count(wakeups, n.Wakeups)
		s.count(enters, n.Enters)
		s.count(submitted, n.Submitted)
		s.count(completed, n.Completed)
		s.count(overflow, n.CQOverflow)
	})
}

// expiries registers the metrics of certificates and revocation lists.
func (c *catalogue) expiries(src *Sources) {
	labels := []string{"listener", "kind", "subject", "required"}
	until := c.gauge("network_tls_expiry_time_seconds", "When a certificate or revocation list expires, in seconds since the Unix epoch. "+
		"By kind: certificate (the node's own), ca (in its chain or trust store), crl. If required is true, nobody can connect after that.",
		labels...)
	notice := c.gauge("network_tls_expiry_notice_seconds", "How long before that expiry `kserver cluster health` warns.", labels...)
	c.section(func(s *sink) {
		seen := make(map[[4]string]bool)
		for listener, e := range src.Expiries {
			if values := [4]string{listener, e.Kind, e.Subject, strconv.FormatBool(e.Required)}; !seen[values] {
				seen[values] = true
				s.count(until, e.Until.Unix(), values[:]...)
				s.put(notice, e.Notice.Seconds(), values[:]...)
			}
		}
	})
}
