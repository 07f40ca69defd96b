package format

import "testing"

func TestCheckUnicode(t *testing.T) {
	for text, valid := range map[string]bool{
		``: true, `"größe \ufffd \n"`: true, `"\ud83d\uDE00"`: true, `"\\ud83d"`: true, `\`: true, `\ud8`: true,
		"\"\xf6\"": false, `\ud83d`: false, `"\ude00\ud83d"`: false, `"\\\ud83d"`: false, `"\ud83d\ud83d\ude00"`: false,
	} {
		if err := CheckUnicode([]byte(text)); (err == nil) != valid {
			t.Errorf("%q: %v", text, err)
		}
	}
}
