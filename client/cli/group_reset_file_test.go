package cli

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseOffsetsFile(t *testing.T) {
	const both = "map[t:map[0:5 1:7]]"
	for text, want := range map[string]string{
		"t,0,5\n\"t\",1,7\n\n":                                     both,
		"\"a;b,c\",t,0,5\nother,t,0,6\n\"a;b,c\",t,1,7":            both,
		"\ufeffTopic;Partition;Offset\r\nt;0;5\r\n;;\r\nt;1;7\r\n": both,
		"sep=;\nt;0;5;;\nt;1;7;;\n":                                both,
		"t\t0\t5\rt\t1\t7\r":                                       both,
		"\n\tt, 0 , \"5\"\nt,1,7\nt,1,7":                           both,
		"\xff\xfet\x00,\x000\x00,\x005\x00":                        "map[t:map[0:5]]",
		"":                                                         "no offsets of the group",
		"other,t,0,5":                                              "no offsets of the group",
		"t 0 5":                                                    "line 1: expected topic,partition,offset or",
		"topic,offset,partition\nt,5,0":                            `line 1: "offset" is not a partition number`,
		"t,0,5\n\nt,1,7,000":                                       "line 3: expected topic,partition,offset as in the first line",
		"t,0,5\nt,1,":                                              "line 2: expected",
		"t,,5":                                                     "the partition is missing",
		"t,0,1.23E+11":                                             "is not an offset",
		"t,0,-1":                                                   "is not an offset",
		"t,0,9223372036854775808":                                  "is not an offset",
		"t,2147483648,0":                                           "is not a partition number",
		"t,0,5\nt,0,6":                                             "line 2: an earlier line gives t/0 the offset 5",
		"t,0,5\n\"t,1,7":                                           "line 2",
	} {
		offsets, err := parseOffsetsFile(strings.NewReader(text), "a;b,c")
		if got := fmt.Sprint(offsets, err); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}
