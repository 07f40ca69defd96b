// Package cleaner decides which log is compacted when, and runs the threads that do it. Package compact rewrites the segments.
// The cleaner sees a log only through partlog.Cleaning, which rejects a result if the log has changed meanwhile.
package cleaner
