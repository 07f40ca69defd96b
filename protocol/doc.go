// Package protocol decodes Kafka requests and encodes responses. It covers frames (without the
// length prefix), request and response headers, API versions, error codes and naming rules. It
// knows nothing of sockets, logs or the cluster's state.
//
//	frame ──ParseRequestHeader──> header, body
//	body  ──Check──> Checked: elements, memory
//	body  ──Checked.Decode / DecodeAliased──> kmsg request
//	response: AppendResponse, AppendProduceResponse or FetchEncoder
//
// The message types come from kmsg. This package adds a check before decoding: each API key and
// version has a layout (schema_table.go), and a body is validated against its layout before kmsg
// sees it. kmsg itself checks every length against the remaining bytes, and array counts at one
// byte per element. It does not bound the number of tagged fields, so five bytes could keep a CPU
// busy for a minute. After the check, a decoded request uses memory in proportion to its frame, and
// the amount (Checked.Memory) is known before decoding.
//
// The hot path bypasses kmsg. [ProduceRequest] and [FetchRequest] check and decode in one pass and
// reuse their memory. [FetchEncoder] writes all of a Fetch response except the records, so that
// these can be sent directly from their files.
//
// Package recordbatch handles record batches.
//
// # Concurrency
//
// Functions are safe for concurrent use. A RequestHeader, ProduceRequest, FetchRequest or
// FetchEncoder must be used by one goroutine at a time.
//
// # Differences from Kafka
//
//   - A request with more than 2^18 array elements or more than 1000 unknown tagged fields is
//     refused (ErrLimit).
//   - A request is also refused if its names longer than 4 KiB, counted once for each element that
//     they apply to, add up to more than 16 MiB.
//   - An error message longer than MaxStringBytes is truncated. Kafka fails to send the response.
//   - InitProducerId is decoded up to version 5, because version 6 is unstable in Kafka 4.4.
package protocol
