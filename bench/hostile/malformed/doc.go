// Package malformed generates input that no client would send: requests of every API key and
// version with valid, extreme or random values, corrupted requests, false counts, record batches
// with one defect each, and decompression bombs. Programs and tests that attack a broker share it.
//
// All choices come from the given random source, so equal seeds give equal inputs, except for the
// timestamps in record batches.
//
// The inputs use a few dedicated topic names (Topic). Uncorrupted inputs do not touch the broker's
// settings or internal topics: without ACLs anyone may change those, and doing so would only spoil
// a measurement.
//
// Files: requests.go has valid and extreme requests; dialogue.go requests that depend on earlier
// responses; damage.go the corruptions; batches.go record batches.
package malformed
