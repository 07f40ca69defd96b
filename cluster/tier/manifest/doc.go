// Package manifest defines what tiered storage keeps in the bucket for a partition, and reads it. It
// does not know who may write, or when.
//
// # Keys
//
//	topics/TOPICID/PARTITION/manifest    the Manifest; replaced only by a conditional write
//	topics/TOPICID/PARTITION/NAME.log    a byte range of one local segment, in Kafka's format
//	topics/TOPICID/PARTITION/NAME.index  the Index of NAME.log; written after it
//	topics/TOPICID/PARTITION/NAME.page   Segment entries that were moved out of the manifest
//
// NAME is BASE-EPOCH-RANDOM: the first offset in 20 digits, the leader epoch of the writer, and 16
// hexadecimal digits. A name is used once, so all objects but the manifest are immutable. An object is
// part of the log only while the manifest names it, directly or through a page. Manifest.Deleted says
// which of the others hold deleted records that a copy can bring back.
//
// # Checksums
//
// The manifest holds the CRC-32C of each page, a Segment holds that of its index, and an index holds
// that of each chunk of records. Every byte is therefore covered by a checksum that descends from the
// manifest.
//
// # Formats
//
// A manifest, a page and an index have the same frame:
//
//	magic    4 bytes: "KTMF", "KTPG" or "KTIX"
//	version  int16, now 1. A reader refuses a later version with ErrNewerFormat.
//	body
//	crc      uint32: the CRC-32C of all bytes before it
//
// A body uses the flexible encoding of Kafka's protocol (KIP-482): big-endian integers, compact strings
// and arrays, and tagged fields at the end, which a reader skips. It has the fields of its Go type in
// the order of their declaration; the body of a page is an array of Segment. Times are milliseconds
// since the Unix epoch. A field that older readers may ignore is added as a tagged field; any other
// change needs a new version.
//
// Decoders check the size of an object before they read it, every length against the remaining bytes,
// and that the offsets are contiguous. All values of this package are immutable once they are shared.
package manifest
