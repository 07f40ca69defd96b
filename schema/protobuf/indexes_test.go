package protobuf

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kserver/schema/format"
)

// randomBody returns messages, maps, groups and oneofs in any order. It adds the names of the messages to want, by the
// indexes that protoc gives them.
func randomBody(r *rand.Rand, name string, path []int, want map[string]string) (body string) {
	index := 0
	for _, number := range r.Perm(r.IntN(7 - 2*len(path))) {
		number++
		switch kind := r.IntN(7); {
		case kind < 3 || len(path) == 0:
			inner, at := fmt.Sprint("M", number), append(slices.Clone(path), index)
			want[fmt.Sprint(at)] = name + "." + inner
			body += "message " + inner + " { " + randomBody(r, name+"."+inner, at, want) + "} "
		case kind < 5:
			body += fmt.Sprintf("map<string, bool> m%d = %[1]d; ", number)
		case kind == 5:
			body += fmt.Sprintf("oneof o%d { group G%[1]d = %[1]d {} } ", number)
		default:
			body += fmt.Sprintf("enum E%d { V%[1]d = 0; } optional E%[1]d e%[1]d = %[1]d; ", number)
			continue
		}
		index++
	}
	return body
}

// writtenMessages returns the messages of a printed text by their indexes for Java, which counts only the keyword "message".
func writtenMessages(text string) map[string]string {
	found, names, path, next := map[string]string{}, []string{"p"}, []int{}, 0
	var isMessage []bool // for each open brace
	words := strings.Fields(strings.ReplaceAll(text, "{}", "{ }"))
	for i, word := range words {
		switch word {
		case "{":
			if isMessage = append(isMessage, words[i-2] == "message"); words[i-2] == "message" {
				names, path, next = append(names, words[i-1]), append(path, next), 0
				found[fmt.Sprint(path)] = strings.Join(names, ".")
			}
		case "}":
			if isMessage[len(isMessage)-1] {
				names, path, next = names[:len(names)-1], path[:len(path)-1], path[len(path)-1]+1
			}
			isMessage = isMessage[:len(isMessage)-1]
		}
	}
	return found
}

func TestMessageIndexesSurvive(t *testing.T) {
	for seed := range uint64(200) {
		want := map[string]string{}
		text := "package p; " + randomBody(rand.New(rand.NewPCG(seed, 0)), "p", nil, want)
		fromText := mustParse(t, text)
		checkStable(t, text, fromText)
		fromDescriptor := mustParse(t, fromText.Serialized())
		if got, sent := writtenMessages(fromText.Text()), writtenMessages(text); !maps.Equal(got, sent) {
			t.Fatalf("seed %d: Java reads %v in\n%s\nand %v in\n%s", seed, sent, text, got, fromText.Text())
		}
		if fromDescriptor.Text() != fromText.Counted().Text() {
			t.Fatalf("seed %d: the descriptor gives\n%s\nand the text\n%s", seed, fromDescriptor.Text(), fromText.Text())
		}
		for _, printed := range []string{fromDescriptor.Text(), fromDescriptor.Normalized()} {
			got := writtenMessages(printed)
			for indexes, name := range want {
				if got[indexes] != name {
					t.Fatalf("seed %d: Java reads %s as %q in\n%s", seed, name, got[indexes], printed)
				}
			}
		}
		for indexes, name := range want {
			payload, err := fromDescriptor.FromJSON([]byte("{}"), name)
			if got, _, _ := CutIndexes(payload); fmt.Sprint(got) != indexes {
				t.Fatalf("seed %d: %s has the indexes %v, want %s: %v", seed, name, got, indexes, err)
			}
		}
	}
}

// Somebody has fetched a schema, and has added to it.
func TestEditedTextWithPlaceholders(t *testing.T) {
	const served = `message IndexPlaceholder_0 {} message Line {} map<string, bool> tags = 1;`
	for _, body := range []string{
		served + " message New {}", "message New {} " + served + " message Last {}", "map<bool, bool> m = 2; " + served,
	} {
		text := proto3 + "message M { " + body + " }"
		s := mustParse(t, text)
		for _, name := range s.Names()[1:] {
			before, _, _ := strings.Cut(body, "message "+strings.TrimPrefix(name, "M.")+" ")
			payload, _ := s.FromJSON([]byte("{}"), name)
			got, _, _ := CutIndexes(payload)
			if want := strings.Count(before, "message ") + strings.Count(before, "map<"); got[1] != want && before != body {
				t.Errorf("%s has the index %d, want %d in\n%s", name, got[1], want, s.Text())
			}
		}
	}
}

func TestNoRecordIsReadAsAnotherMessage(t *testing.T) {
	for seed := range uint64(100) {
		byProtoc := map[string]string{}
		text := "package p; " + randomBody(rand.New(rand.NewPCG(seed, 0)), "p", nil, byProtoc)
		given := mustParse(t, text)
		for _, s := range []*Schema{given, mustParse(t, given.Normalized())} {
			for _, written := range []map[string]string{byProtoc, writtenMessages(text)} {
				for path, name := range written {
					var indexes []int
					for word := range strings.FieldsSeq(strings.Trim(path, "[]")) {
						indexes = append(indexes, int(word[0]-'0'))
					}
					m, err := s.messageAt(indexes, "")
					if errors.Is(err, format.ErrAmbiguous) {
						m, err = s.messageAt(indexes, name)
					}
					if err != nil || string(m.FullName()) != name {
						t.Fatalf("seed %d: %s at %s is read as another message (%v) in\n%s", seed, name, path, err, s.Text())
					}
				}
			}
		}
	}
}
