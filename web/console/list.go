package console

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// pageSize is the number of rows per page.
const pageSize = 50

// list is one page of rows, as table.html shows it. The URL's query selects the rows: q searches, sort
// names a column (descending with a leading "-"), and page counts from 1.
type list[T any] struct {
	Rows    []T
	Columns []column
	Query   string // search text
	Found   int    // matching rows on all pages
	Total   int    // rows before the search
	Page    int
	Pages   int
	at      *url.URL
	sort    string
}

// column is a column header.
type column struct {
	Name   string
	Number bool // aligned to the right
	// Sort is the URL that sorts by this column, or "" if it is not sortable.
	Sort string
	// Order is ascending, descending or "", for screen readers.
	Order string
}

// sorting defines a column and its sort order. key is its value of the sort parameter.
type sorting[T any] struct {
	key    string
	column column
	less   func(a, b T) int // nil if the column is not sortable
}

// numberColumn returns a column that sorts by a number.
func numberColumn[T any, N cmp.Ordered](key, heading string, of func(T) N) sorting[T] {
	return sorting[T]{key, column{Name: heading, Number: true}, func(a, b T) int { return cmp.Compare(of(a), of(b)) }}
}

// newList selects the rows to show. name returns the text that a search matches. The rows must be
// sorted by name, and are not modified.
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

// with returns the URL of this list with the given query parameters replaced; "" removes a parameter.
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

// Previous and Next return the URLs of the adjacent pages, or "" if there is none.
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

// Hidden returns the query parameters that a new search keeps.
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
