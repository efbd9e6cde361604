package network

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// resource is a collection that can be listed and shown. All have the same filters, fields, sorting and paging.
type resource struct {
	name string // in the singular, as in JSON
	// all returns what the request may see. It need not apply the filters, but may to save work.
	all func(*rest.Request) ([]rest.Object, error)
}

func (c resource) path() string { return "/v2.0/" + strings.ReplaceAll(c.name, "_", "-") + "s" }

func (c resource) addRoutes(s *rest.Service) {
	s.Handle("GET "+c.path(), c.list)
	s.Handle("GET "+c.path()+"/{id}", func(r *rest.Request) error { return c.reply(r, 200, r.PathValue("id")) })
}

// reply answers with the element that has an id.
func (c resource) reply(r *rest.Request, status int, id string) error {
	found, err := c.find(r, id)
	if err != nil {
		return err
	}
	return r.Reply(status, rest.Object{c.name: withFields(r, found[0])})
}

// find returns the elements with the ids, in that order.
func (c resource) find(r *rest.Request, ids ...string) (found []rest.Object, err error) {
	r.URL.RawQuery = url.Values{"id": ids, "fields": r.URL.Query()["fields"]}.Encode()
	all, err := c.all(r)
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		at := slices.IndexFunc(all, func(o rest.Object) bool { return o["id"] == id })
		if at < 0 {
			return nil, cloud.Missing(strings.ToUpper(c.name[:1])+strings.ReplaceAll(c.name[1:], "_", " "), id)
		}
		found = append(found, all[at])
	}
	return found, nil
}

func (c resource) list(r *rest.Request) error {
	all, err := c.all(r)
	query := r.URL.Query()
	for _, key := range slices.Sorted(maps.Keys(query)) {
		if err == nil {
			all, err = filter(all, key, query[key])
		}
	}
	if err = cmp.Or(err, sortBy(all, query)); err != nil {
		return err
	}
	return rest.List(r, c.name+"s", all, func(o rest.Object) string { return text(o["id"]) },
		func(o rest.Object) rest.Object { return withFields(r, o) })
}

// filter returns the elements whose field has one of the values.
func filter(all []rest.Object, key string, values []string) ([]rest.Object, error) {
	switch key {
	case "fields", "limit", "marker", "sort_key", "sort_dir":
		return all, nil
	case "tags", "tags-any", "not-tags", "not-tags-any":
		return slices.DeleteFunc(all, func(o rest.Object) bool { return !matchesTags(o, key, values) }), nil
	}
	if len(all) == 0 {
		return nil, nil
	} else if _, ok := all[0][key]; !ok {
		return nil, cloud.Errorf(cloud.Invalid, "[%.60q] is invalid attribute for filtering", key)
	}
	return slices.DeleteFunc(all, func(o rest.Object) bool { return !matches(o[key], values) }), nil
}

func matches(field any, values []string) bool {
	switch field := field.(type) {
	case []string:
		return slices.ContainsFunc(field, func(s string) bool { return slices.Contains(values, s) })
	case []rest.Object:
		return slices.ContainsFunc(field, func(o rest.Object) bool { return matchesPairs(o, values) })
	case bool:
		return slices.ContainsFunc(values, func(s string) bool { return strings.EqualFold(s, text(field)) })
	}
	return slices.Contains(values, text(field))
}

// matchesPairs matches values such as "ip_address=10.0.0.2". Of each key one must hold.
func matchesPairs(o rest.Object, pairs []string) bool {
	holds := map[string]bool{}
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		field, isPart := strings.CutSuffix(key, "_substr")
		holds[key] = holds[key] || text(o[field]) == value || isPart && strings.Contains(text(o[field]), value)
	}
	return !slices.Contains(slices.Collect(maps.Values(holds)), false)
}

func text(field any) string {
	if field == nil {
		return ""
	}
	return fmt.Sprint(field)
}

// sortBy sorts by the query's keys, and then by id.
func sortBy(all []rest.Object, query url.Values) error {
	keys, directions := query["sort_key"], query["sort_dir"]
	for i, key := range keys {
		if i < len(directions) && directions[i] != "asc" && directions[i] != "desc" {
			return cloud.Errorf(cloud.Invalid,
				"%.40q is invalid value for sort_dirs: it is asc or desc.", directions[i])
		}
		if len(all) == 0 {
			continue
		} else if _, ok := all[0][key]; !ok {
			return cloud.Errorf(cloud.Invalid, "%.60q is invalid attribute for sort_keys", key)
		}
	}
	keys = append(keys, "id")
	slices.SortFunc(all, func(a, b rest.Object) int {
		for i, key := range keys {
			m, _ := a[key].(int)
			n, _ := b[key].(int)
			order := cmp.Or(cmp.Compare(m, n), strings.Compare(text(a[key]), text(b[key])))
			if i < len(directions) && directions[i] == "desc" {
				order = -order
			}
			if order != 0 {
				return order
			}
		}
		return 0
	})
	return nil
}

// withFields leaves only the fields that the request names, if it names any.
func withFields(r *rest.Request, o rest.Object) rest.Object {
	if fields := r.URL.Query()["fields"]; len(fields) > 0 {
		maps.DeleteFunc(o, func(key string, _ any) bool { return !slices.Contains(fields, key) })
	}
	return o
}

// standard adds the fields that all resources have.
func standard(r *rest.Request, tenant string, created, updated time.Time, o rest.Object) rest.Object {
	project := r.View.ProjectID(tenant)
	o["project_id"], o["tenant_id"], o["revision_number"] = project, project, 0
	o["created_at"], o["updated_at"] = rest.Time(created), rest.Time(updated)
	return o
}

// costOfElement is the memory that an element takes while a list is filtered, in bytes.
const costOfElement = 3 << 10

// showAll converts a list that grows with the fleet.
func showAll[T any](r *rest.Request, all []T, show func(*rest.Request, T) rest.Object) ([]rest.Object, error) {
	if err := r.Exchange.Reserve(r.Context(), int64(len(all))*costOfElement); err != nil {
		return nil, err
	}
	return rest.Map(all, func(element T) rest.Object { return show(r, element) }), nil
}
