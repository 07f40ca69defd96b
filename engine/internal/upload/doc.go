// Package upload reads a log for the object store. A Reader opens sealed segments for tiered storage, and pins the state of one
// moment for a backup. A Budget limits the files and the disk space that all pins keep. The package sees a log only through
// partlog.Uploading, and knows nothing of the store.
package upload
