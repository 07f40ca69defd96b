package metrics

// network registers the metrics of the event loops (netio.Stats).
func (c *catalogue) network(src *Sources) {
	connections := c.gauge("network_connections", "Open connections of clients and other brokers.")
	accepted := c.counter("network_connections_accepted_total", "Connections that were accepted.")
	refused := c.counter("network_connections_refused_total", "Connections that were closed at once, by reason: ip (max.connections.per.ip), rate (a limit of new connections per second).", "reason")
	crowded := c.counter("network_connections_crowded_out_total", "Idle connections that were closed to make room for those of another listener (max.connections).")
	full := c.counter("network_accepts_full_total", "Times that a listener accepted no more connections because as many were open as may be (max.connections).")
	rests := c.counter("network_accepts_rested_total", "Connections that were accepted late because of a limit of new connections per second.")
	acceptErrors := c.counter("network_accept_errors_total", "Connections that could not be accepted, mostly because too many files are open.")
	closed := c.counter("network_connections_closed_total", "Connections that the broker closed, by reason: idle (connections.max.idle.ms), unread_answers (the client does not read), memory_short (the memory for requests was used up), slow_frame (a request came too slowly), frame_length (a request is larger than socket.request.max.bytes), short_frame, malformed_request, unserved_api and so on.", "reason")
	logins := c.counter("network_logins_total", "Logins by SASL, by result: new, renewed (connections.max.reauth.ms), refused.", "result")

	handshaking := c.gauge("network_tls_handshakes_open", "TLS handshakes that are under way.")
	handshakes := c.counter("network_tls_handshakes_total", "TLS handshakes that succeeded.")
	failures := c.counter("network_tls_handshake_failures_total", "TLS handshakes that failed, by cause: plaintext (the client spoke no TLS), timeout, client_gone, refused_by_client (often for the broker's certificate), client_certificate, negotiation (no common version or cipher suite), other.", "cause")
	crowdedTLS := c.counter("network_tls_handshakes_full_total", "Times that a listener accepted no more connections because too many TLS handshakes were under way.")
	tlsErrors := c.counter("network_tls_errors_total", "Connections that were closed because the client sent no valid TLS.")
	encrypted := c.counter("network_tls_sent_bytes_total", "Bytes sent over TLS, by who encrypted them: kernel (records need not be copied), process.", "encrypted_by")

	frames := c.counter("network_requests_received_total", "Requests that were received.")
	in := c.counter("network_received_bytes_total", "Bytes received from clients and other brokers.")
	out := c.counter("network_sent_bytes_total", "Bytes sent to clients and other brokers, by path: memory (copied by this process), sendfile (records that went from the page cache to the network without a copy).", "path")
	copied := c.counter("network_copied_file_bytes_total", "Bytes of records that were copied to be sent, by reason: small (a copy is cheaper), unsendable (sendfile cannot be used, or sendfile.enable is false).", "reason")
	blocked := c.counter("network_socket_full_total", "Times that an answer had to wait until the client had read the one before.")
	cold := c.counter("network_cold_waits_total", "Answers that waited until their records had been read from the disk.")
	stalls := c.counter("network_send_stalls_total", "Times that sending records blocked an event loop for more than a millisecond, because the kernel had to read them from the disk, or another process had the processor.")
	stalled := c.counter("network_send_stalled_seconds_total", "Time for which sending records has blocked event loops.")

	pauses := c.counter("network_read_pauses_total", "Times that the broker stopped reading from a connection for a while, for any reason.")
	budgetPauses := c.counter("network_budget_pauses_total", "Times that the broker stopped reading from a connection because the memory for requests was used up (queued.max.request.bytes).")
	input := c.gauge("network_request_memory_bytes", "Memory that requests and their answers take now.")
	budget := c.gauge("network_request_memory_limit_bytes", "Memory that requests and their answers may take (queued.max.request.bytes). When it is used up, clients wait.")
	arena := c.gauge("network_buffer_bytes", "Memory of the buffers for input and output that are in use.")
	exhausted := c.counter("network_buffers_exhausted_total", "Times that no buffer was free for input (io_uring).")

	turns := c.counter("network_loop_turns_total", "Times that the event loops looked for new requests.")
	busy := c.counter("network_loop_busy_seconds_total", "Time for which an event loop has worked. Its rate is the share of a processor.", "loop")
	longest := c.gauge("network_loop_longest_turn_seconds", "Longest time within the last one to two minutes for which an event loop did not look for new requests.", "loop")
	wakeups := c.counter("network_loop_wakeups_total", "Times that another thread woke an event loop.")
	enters := c.counter("network_enters_total", "Calls to the kernel that wait for input and output (io_uring_enter or epoll_wait).")
	submitted := c.counter("network_submissions_total", "Operations that were given to the kernel (io_uring).")
	completed := c.counter("network_completions_total", "Results that the kernel has returned (completions of io_uring, or events of epoll).")
	overflow := c.counter("network_completion_overflows_total", "Results for which the completion queue had no room (io_uring).")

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
