// Package publish applies metadata changes to a node: its settings, quotas, replicas and coordinators.
//
//	loader.MetadataLoader --delta, image--> Publisher.Publish --> the components in Config
//
// A change is applied before the new image becomes visible. A topic is therefore listed only when
// its partitions are ready, and its partitions are removed before it disappears from the list.
//
// The package does not know where the metadata comes from. CheckLogDirs is called first, and then
// Publish, by one goroutine at a time. Any goroutine may call Losses.
package publish
