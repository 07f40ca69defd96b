// Package scrub finds damaged batches in logs. Fetches do not inspect the bytes that they send, so otherwise a client would be the
// first to notice corruption. A Scrubber marks a damaged range in its segment, so that reads of it fail, and reports it through
// Config.Found. It sees a log only through partlog.View, and never changes its files.
package scrub
