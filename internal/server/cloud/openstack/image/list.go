package image

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// exactly begins the keys by which times are sorted, since the fields have whole seconds. No property can begin so.
const exactly = "\x00"

func list(r *rest.Request) error {
	query := r.URL.Query()
	matches, err := parseFilters(query)
	if err != nil {
		return err
	}
	compare, err := parseOrder(query)
	if err != nil {
		return err
	}
	var all []rest.Object
	for _, image := range r.View.AllImages() {
		// The marker is only a position, so it needn't match.
		if o := describe(r, image); matches(o) || image.ID == query.Get("marker") {
			o[exactly+"created_at"], o[exactly+"updated_at"] = image.Created.UnixNano(), image.Updated.UnixNano()
			all = append(all, o)
		}
	}
	slices.SortStableFunc(all, compare)
	for _, o := range all {
		delete(o, exactly+"created_at")
		delete(o, exactly+"updated_at")
	}
	id := func(o rest.Object) string { return text(o["id"]) }
	page, next, err := rest.Page(r, all, id)
	if err != nil {
		return err
	}
	query.Del("marker")
	body := rest.Object{
		"images": append([]rest.Object{}, page...), "schema": "/v2/schemas/images",
		"first": strings.TrimSuffix("/v2/images?"+query.Encode(), "?"),
	}
	if next != "" && id(page[len(page)-1]) != id(all[len(all)-1]) {
		body["next"] = "/v2/images?" + next
	}
	return r.OK(body)
}

// text returns a field as a query spells it.
func text(value any) string {
	if value == nil {
		return ""
	}
	return fmt.Sprint(value)
}

var sortKeys = []string{
	"name", "status", "container_format", "disk_format", "size", "id", "created_at", "updated_at",
}

// parseOrder reads sort=KEY:DIR,..., or else sort_key and sort_dir. The direction is descending by default.
func parseOrder(query url.Values) (func(a, b rest.Object) int, error) {
	keys, dirs := query["sort_key"], query["sort_dir"]
	if query.Has("sort") {
		if len(keys)+len(dirs) > 0 {
			return nil, cloud.Errorf(cloud.Invalid, "Use either sort, or sort_key and sort_dir.")
		}
		for part := range strings.SplitSeq(query.Get("sort"), ",") {
			key, dir, _ := strings.Cut(part, ":")
			keys, dirs = append(keys, strings.TrimSpace(key)), append(dirs, cmp.Or(strings.TrimSpace(dir), "desc"))
		}
	}
	if len(keys) == 0 && len(dirs) > 0 {
		keys = []string{"created_at"}
	}
	if len(dirs) > 1 && len(dirs) != len(keys) || len(keys) > len(sortKeys) {
		return nil, cloud.Errorf(cloud.Invalid, "Give each sort key once, with one direction for all or for each.")
	}
	signs := make([]int, len(keys))
	for i, key := range keys {
		if !slices.Contains(sortKeys, key) {
			return nil, cloud.Errorf(cloud.Invalid, "Invalid sort key: %.40q. It must be one of %s.", key,
				strings.Join(sortKeys, ", "))
		}
		signs[i] = -1
		if len(dirs) == 0 {
			continue
		}
		if dir := dirs[min(i, len(dirs)-1)]; dir == "asc" {
			signs[i] = 1
		} else if dir != "desc" {
			return nil, cloud.Errorf(cloud.Invalid, "Invalid sort direction: %.40q. It must be asc or desc.", dir)
		}
	}
	return func(a, b rest.Object) int {
		for i, key := range keys {
			order := cmp.Or(compareFields(a[key], b[key]), compareFields(a[exactly+key], b[exactly+key]))
			if order != 0 {
				return signs[i] * order
			}
		}
		return 0
	}, nil
}

func compareFields(a, b any) int {
	x, isNumber := a.(int64)
	y, otherIsNumber := b.(int64)
	if isNumber || otherIsNumber {
		return cmp.Compare(x, y)
	}
	return cmp.Compare(text(a), text(b))
}
