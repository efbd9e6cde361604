package rest

import (
	"net/url"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/internal/server/cloud"
)

// MaxPage is the most items in one answer: the default of Nova's max_limit.
const MaxPage = 1000

// costOfItem is the memory that an item of a list takes while it is encoded, in bytes.
const costOfItem = 8 << 10

// Page returns the items that the request's limit and marker select. If the page is full, next is the query of the one
// after it, with the same filters. As in Nova that holds for the last page too, so the next may be empty.
func Page[T any](r *Request, all []T, id func(T) string) (page []T, next string, err error) {
	query, limit := r.URL.Query(), MaxPage
	if text := query.Get("limit"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 0 {
			return nil, "", cloud.Errorf(cloud.Invalid, "Invalid input received: limit must be an integer >= 0.")
		}
		if n > 0 || r.ZeroIsLimit {
			limit = min(n, MaxPage)
		}
	}
	if marker := query.Get("marker"); marker != "" {
		at := slices.IndexFunc(all, func(item T) bool { return id(item) == marker })
		if at < 0 {
			return nil, "", cloud.Errorf(cloud.Invalid, "marker [%.80s] not found", marker)
		}
		all = all[at+1:]
	}
	page = all[:min(len(all), limit)]
	if len(page) == limit && limit > 0 {
		query.Set("marker", id(page[limit-1]))
		next = query.Encode()
	}
	return page, next, r.Exchange.Reserve(r.Context(), int64(len(page))*costOfItem)
}

// List answers with a page of items under a key, and with the link to the next page under key_links.
func List[T any](r *Request, key string, all []T, id func(T) string, show func(T) Object) error {
	page, next, err := Page(r, all, id)
	if err != nil {
		return err
	}
	body := Object{key: Map(page, show)}
	if next != "" {
		path := r.URL.EscapedPath()
		if sent, err := url.ParseRequestURI(r.RequestURI); err == nil { // Prepare may have dropped a project's id.
			path = sent.EscapedPath()
		}
		body[key+"_links"] = []Object{{"rel": "next", "href": r.Exchange.BaseURL() + path + "?" + next}}
	}
	return r.OK(body)
}

// Map converts a list. The result is never nil, so that it is written as [].
func Map[T, U any](all []T, convert func(T) U) []U {
	converted := make([]U, len(all))
	for i, item := range all {
		converted[i] = convert(item)
	}
	return converted
}
