// Package images reads a node's settings from the environment and the mounted files of a container, in the conventions of
// the images apache/kafka, confluentinc/cp-kafka and bitnami/kafka. Their start scripts write a server.properties; Read
// returns the same settings without writing anything. Checking the values is left to package configs.
//
// A setting that the operator gave always wins over one that is derived here. Read departs from the scripts on purpose:
//
//   - Bitnami's default password is public, so it is never used. A listener that needs it stops the start.
//   - Shell commands and init scripts are not run, and stop the start of a new node.
//   - Data goes to another image's directory only if a volume is mounted there, and never moves away from existing data.
//   - A data directory keeps its cluster id, whatever CLUSTER_ID says, as in Bitnami's image.
//   - A value with a backslash that cannot be meant as an escape is taken literally, as is one with line breaks.
package images
