// Package flexible reads and writes the fields of Kafka's internal records, in the metadata log and
// the internal topics, for which kmsg has no types. These records use Kafka's message schemas in
// flexible versions (KIP-482): compact lengths, and tagged fields at the end of each structure. The
// keys of coordinator records are not flexible; the Classic functions handle their strings.
//
// A Reader checks every length against the remaining bytes, so a record uses memory in proportion
// to its size. Package protocol does the same for requests.
package flexible
