package protocol

import (
	"fmt"
	"sync"
)

// foreignShapes lists the responses that a node accepts from another cluster, in the notation of shapes. Only Produce, OffsetCommit and
// FindCoordinator, which may create the offsets topic, change that cluster. Metadata could create topics before version 4.
var foreignShapes = [...]shape{
	{0, 5, 11, 9, `[{s [{i h l l l [{i s}]@8+ s@8+ #0{i i}}]}] i #0[{i s i s}]`}, // Produce

	{1, 5, 15, 12, `i h@7+ i@7+ [{s@-12 u@13+ [{i h l l l [{l l}] i@11+ y #0{i l} #1{i i} #2{l i}}]}] #0[{i s i s}]`}, // Fetch

	{2, 2, 7, 6, `i [{s [{i h l l i@4+}]}]`},                                                     // ListOffsets
	{3, 4, 12, 9, `i [{i s i s}] s i [{h s u@10+ b [{h i i i@7+ [i] [i] [i]@5+}] i@8+}] i@8-10`}, // Metadata
	{8, 3, 9, 8, `i [{s [{i h}]}]`},                                                              // OffsetCommit
	{9, 3, 7, 6, `i [{s [{i l i@5+ s h}]}] h`},                                                   // OffsetFetch
	{10, 1, 3, 3, `i h s i s i`},                                                                 // FindCoordinator
	{15, 1, 5, 5, `i [{h s s s s [{s s@4+ s s y y}] i@3+}]`},                                     // DescribeGroups
	{16, 1, 5, 3, `i h [{s s s@4+ s@5+}]`},                                                       // ListGroups
	{17, 1, 1, noFlex, `h [s]`},                                                                  // SaslHandshake
	{18, 0, 3, 3, `h [{h h h}] i@1+ #0[{s h h}] #1l #2[{s h h}] #3b`},                            // ApiVersions
	{29, 1, 3, 2, `i h s [{b s b [{s s b b}]}]`},                                                 // DescribeAcls
	{32, 1, 4, 4, `i [{h s b s [{s s b b b [{s s b}] b@3+ s@3+}]}]`},                             // DescribeConfigs
	{36, 0, 2, 2, `h s y l@1+`},                                                                  // SaslAuthenticate
	{65, 0, 0, 0, `i [{h s s i l l h [{s [i]}]}]`},                                               // DescribeTransactions
	{66, 0, 0, 0, `i h [s] [{s l s}]`},                                                           // ListTransactions
	{90, 0, 1, 0, `i [{s [{s u [{i l i l@1+ h s}]}] h s}]`},                                      // DescribeShareGroupOffsets
	{KeyDescribeLinks, 0, 0, 0, `h s y`},

	{69, 0, 1, 0, `i [{h s s s i i s [{s s s i s s [s] s {[{u s [i]}]} {[{u s [i]}]} b@1+}] i}]`}, // ConsumerGroupDescribe
}

// maxForeignBytes limits the memory of a decoded response, apart from its records.
const maxForeignBytes = 64 << 20

// ForeignAPIs returns the requests that a node may send to another cluster.
func ForeignAPIs() (apis []VersionRange) {
	for _, s := range foreignShapes {
		apis = append(apis, VersionRange{Key: s.key, Min: s.min, Max: s.max})
	}
	return apis
}

// foreignLayouts is indexed by key and version.
var foreignLayouts = sync.OnceValue(func() map[[2]int16]*layout {
	all := map[[2]int16]*layout{}
	for _, s := range foreignShapes {
		for version := s.min; version <= s.max; version++ {
			all[[2]int16{s.key, version}] = s.compile(version)
		}
	}
	return all
})

// CheckForeign verifies that kmsg can decode a response from another cluster in bounded time and memory. response begins
// after the correlation id. The error wraps ErrMalformed.
func CheckForeign(key, version int16, response []byte) error {
	l, ok := foreignLayouts()[[2]int16{key, version}]
	// Only the memory counts: a vendor may add a tag of its own to every partition.
	c := checker{flexible: ok && l.flexible, extraElements: maxForeignBytes / wordBytes, extraTags: maxForeignBytes / unknownTagBytes}
	if c.flexible && key != KeyApiVersions {
		response, ok = c.tags(nil, response)
	}
	if ok {
		_, ok = c.fields(l.fields, response)
	}
	if !ok || c.held > maxForeignBytes {
		return fmt.Errorf("%w: the response to %s version %d is invalid or too large", ErrMalformed, APIName(key), version)
	}
	return nil
}
