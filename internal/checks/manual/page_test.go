package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"
	"github.com/yuin/goldmark/text"
)

const root = "../../.."

// page is one document.
type page struct {
	path     string // within the repository
	text     string
	blocks   []block
	spans    []string // `code` within sentences
	links    []string // where links and images lead
	headings []string // their ids
}

// block is a fenced code block, or an HTML comment that acts as an sh block.
type block struct {
	line     int
	language string
	text     string
	mark     string // the comment before it: "serves", "file", "not run" and so on
	argument string // what follows the mark after a colon
}

var (
	comment = regexp.MustCompile(`(?s)^\s*<!--\s*(serves|fails|checkout|built checkout|stop all|stop|added|` +
		`(?:file|on|installed|edited|node|cluster|settings|not run|before):)\s*(.*?)\s*-->\s*$`)
	markdown  = goldmark.New(goldmark.WithExtensions(extension.GFM), goldmark.WithParserOptions(parser.WithAutoHeadingID()))
	languages = []string{"", "sh", "properties"}
)

// pages reads all documents that match patterns of paths within the repository.
func pages(t *testing.T, patterns ...string) (out []*page) {
	t.Helper()
	for _, pattern := range patterns {
		paths, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range paths {
			name, err := filepath.Rel(root, path)
			if err != nil {
				t.Fatal(err)
			}
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			out = append(out, parse(t, name, string(text)))
		}
	}
	if len(out) == 0 {
		t.Fatalf("no documents match %v", patterns)
	}
	return out
}

// manual is README.md and all pages of docs.
func manual(t *testing.T) []*page { return pages(t, "README.md", "docs/*.md", "docs/*/*.md") }

// parse finds what is checked in a document.
func parse(t *testing.T, path, source string) *page {
	t.Helper()
	p, src := &page{path: path, text: source}, []byte(source)
	if line := unpairedFence(source); line > 0 {
		t.Errorf("%s:%d: this code fence has no partner", path, line)
	}
	var mark, argument string // of the comment just before
	err := ast.Walk(markdown.Parser().Parse(text.NewReader(src)), func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		if !entering {
			return ast.WalkContinue, nil
		}
		switch n := n.(type) {
		case *ast.HTMLBlock:
			raw := string(n.Lines().Value(src))
			if n.HasClosure() {
				raw += string(n.ClosureLine.Value(src))
			}
			m := comment.FindStringSubmatch(raw)
			if m == nil {
				break
			}
			mark, argument = strings.TrimSuffix(m[1], ":"), m[2]
			if slices.Contains([]string{"before", "node", "cluster", "settings", "stop", "stop all", "checkout", "built checkout"}, mark) {
				p.blocks = append(p.blocks, block{p.lineOf(n.Lines()), "sh", argument + "\n", mark, ""})
				mark, argument = "", ""
			}
			return ast.WalkContinue, nil
		case *ast.FencedCodeBlock:
			b := block{p.lineOf(n.Lines()), string(n.Language(src)), string(n.Lines().Value(src)), mark, argument}
			if !slices.Contains(languages, b.language) && b.mark != "file" && b.mark != "not run" {
				t.Errorf("%s:%d: a block of %s has to be a file, or to say why it is not run", path, b.line, b.language)
			}
			if b.language == "" && b.mark != "" && b.mark != "file" && b.mark != "not run" {
				t.Errorf("%s:%d: the comment %q is followed by no example", path, b.line, b.mark)
			}
			p.blocks = append(p.blocks, b)
		case *ast.CodeSpan:
			var text []byte
			for c := n.FirstChild(); c != nil; c = c.NextSibling() {
				if part, ok := c.(*ast.Text); ok {
					text = append(text, part.Value(src)...)
				}
			}
			p.spans = append(p.spans, string(text))
		case *ast.Link:
			p.links = append(p.links, string(n.Destination))
		case *ast.Image:
			p.links = append(p.links, string(n.Destination))
		case *ast.Heading:
			if id, ok := n.AttributeString("id"); ok {
				p.headings = append(p.headings, string(id.([]byte)))
			}
		}
		if n.Type() == ast.TypeBlock {
			if mark != "" && n.Kind() != ast.KindFencedCodeBlock {
				t.Errorf("%s: the comment %q stands before no block", path, mark)
			}
			mark, argument = "", ""
		}
		return ast.WalkContinue, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// lineOf returns the line number of the first segment.
func (p *page) lineOf(lines *text.Segments) int {
	if lines.Len() == 0 {
		return 0
	}
	return 1 + strings.Count(p.text[:lines.At(0).Start], "\n")
}

// unpairedFence returns the line of the first code fence that is not closed before the next example or the end of the
// page, or 0. Markdown accepts such a fence, and shows the text and the example after it as output.
func unpairedFence(source string) (open int) {
	for i, line := range strings.Split(source, "\n") {
		switch language, fence := strings.CutPrefix(strings.TrimSpace(line), "```"); {
		case !fence:
		case open == 0:
			open = i + 1
		case language == "":
			open = 0
		default:
			return open
		}
	}
	return open
}

func TestUnpairedFence(t *testing.T) {
	for source, want := range map[string]int{"```sh\na\n```\n```\nb\n```": 0, "a\n```\ntext\n```sh\nb\n```": 2, "```sh\na": 1} {
		if got := unpairedFence(source); got != want {
			t.Errorf("%q: line %d, want %d", source, got, want)
		}
	}
}
