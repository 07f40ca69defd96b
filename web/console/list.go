package console

import (
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// pageSize is how many rows a page of a list has.
const pageSize = 50

// list is one page of rows, as table.html shows it. The query of the address says which: q searches, sort names a column ("-" before it
// turns the order), page counts from 1.
type list[T any] struct {
	Rows    []T
	Columns []column
	Query   string // what was searched for
	Found   int    // rows on all pages
	Total   int    // rows without a search
	Page    int
	Pages   int
	at      *url.URL
	sort    string
}

// column is the head of a column.
type column struct {
	Name   string
	Number bool // aligned to the right
	// Sort is the address that sorts by this column, "" if it cannot.
	Sort string
	// Order is ascending, descending or "", for screen readers.
	Order string
}

// sorting says how rows are sorted by a column. key stands in the address.
type sorting[T any] struct {
	key    string
	column column
	less   func(a, b T) int // nil if one cannot sort by it
}

// newList picks the rows to show. name returns what a search looks at. The rows must be sorted by name; they are not changed.
func newList[T any](at *url.URL, rows []T, name func(T) string, columns []sorting[T]) list[T] {
	query := at.Query()
	l := list[T]{Query: strings.TrimSpace(query.Get("q")), Total: len(rows), at: at, sort: query.Get("sort")}
	if l.Query != "" {
		wanted := strings.ToLower(l.Query)
		var found []T
		for _, row := range rows {
			if strings.Contains(strings.ToLower(name(row)), wanted) {
				found = append(found, row)
			}
		}
		rows = found
	}
	key, descending := strings.CutPrefix(l.sort, "-")
	for _, c := range columns {
		head := c.column
		if c.less != nil {
			next := c.key
			if c.key == key {
				head.Order = "ascending"
				if descending {
					head.Order = "descending"
				} else {
					next = "-" + c.key
				}
				rows = slices.Clone(rows)
				slices.SortStableFunc(rows, func(a, b T) int {
					if descending {
						a, b = b, a
					}
					return c.less(a, b)
				})
			} else if c.column.Number {
				next = "-" + c.key // the largest first
			}
			head.Sort = l.with("sort", next, "page", "")
		}
		l.Columns = append(l.Columns, head)
	}
	l.Found, l.Pages = len(rows), max(1, (len(rows)+pageSize-1)/pageSize)
	page, err := strconv.Atoi(query.Get("page"))
	if err != nil {
		page = 1
	}
	l.Page = min(max(page, 1), l.Pages)
	l.Rows = rows[(l.Page-1)*pageSize : min(l.Page*pageSize, len(rows))]
	return l
}

// with is the address of this list with other values in its query; "" removes one.
func (l list[T]) with(pairs ...string) string {
	query := l.at.Query()
	query.Del("notice")
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] == "" {
			query.Del(pairs[i])
		} else {
			query.Set(pairs[i], pairs[i+1])
		}
	}
	if len(query) == 0 {
		return l.at.Path
	}
	return l.at.Path + "?" + query.Encode()
}

// Previous and Next are the addresses of the neighbouring pages, "" at the ends.
func (l list[T]) Previous() string {
	if l.Page == 1 {
		return ""
	}
	return l.with("page", strconv.Itoa(l.Page-1))
}

func (l list[T]) Next() string {
	if l.Page == l.Pages {
		return ""
	}
	return l.with("page", strconv.Itoa(l.Page+1))
}

// Hidden are the parts of the address that a new search keeps.
func (l list[T]) Hidden() []link {
	var out []link
	for key, values := range l.at.Query() {
		if key != "q" && key != "page" && key != "notice" {
			out = append(out, link{key, values[0]})
		}
	}
	slices.SortFunc(out, func(a, b link) int { return strings.Compare(a.Path, b.Path) })
	return out
}
