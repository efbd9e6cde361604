package volume

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

func listVolumes(show func(*rest.Request, *cloud.Volume) rest.Object) rest.Handler {
	return func(r *rest.Request) error {
		all, query := r.View.Volumes(), r.URL.Query()
		if r.Flag("all_tenants") {
			all = r.View.AllVolumes()
		}
		for key := range query {
			keep, err := filterOf(r.View, key, query.Get(key))
			if err != nil {
				return err
			}
			all = slices.DeleteFunc(all, func(vol *cloud.Volume) bool { return !keep(vol) })
		}
		order := query.Get("sort")
		if key := query.Get("sort_key"); key != "" {
			order = key + ":" + query.Get("sort_dir")
		}
		if err := sortVolumes(all, order); err != nil {
			return err
		}
		if offset, _ := strconv.Atoi(query.Get("offset")); offset > 0 && !query.Has("marker") {
			all = all[min(offset, len(all)):]
		}
		return rest.List(r, "volumes", all, func(vol *cloud.Volume) string { return vol.ID },
			func(vol *cloud.Volume) rest.Object { return show(r, vol) })
	}
}

// fields are the keys for filtering and sorting lists.
var fields = map[string]func(*cloud.Volume) string{
	"id":                func(vol *cloud.Volume) string { return vol.ID },
	"name":              func(vol *cloud.Volume) string { return vol.Name },
	"display_name":      func(vol *cloud.Volume) string { return vol.Name },
	"status":            func(vol *cloud.Volume) string { return string(vol.Status) },
	"size":              func(vol *cloud.Volume) string { return strconv.FormatInt(vol.GiB, 10) },
	"bootable":          func(*cloud.Volume) string { return "false" },
	"created_at":        func(vol *cloud.Volume) string { return fmt.Sprint(rest.MicroTime(vol.Created)) },
	"availability_zone": zoneOf,
}

func filterOf(v *cloud.View, key, value string) (func(*cloud.Volume) bool, error) {
	switch key {
	case "all_tenants", "limit", "marker", "offset", "sort", "sort_key", "sort_dir":
		return func(*cloud.Volume) bool { return true }, nil
	case "project_id":
		return func(vol *cloud.Volume) bool { return v.ProjectID(vol.Address.Tenant()) == value }, nil
	case "user_id":
		return func(vol *cloud.Volume) bool { return vol.Object != nil && "np_"+vol.Object.User == value }, nil
	case "name~":
		return func(vol *cloud.Volume) bool { return strings.Contains(vol.Name, value) }, nil
	case "metadata":
		return metadataFilter(value)
	case "bootable":
		value = strings.ToLower(value)
	}
	if field := fields[key]; field != nil {
		return func(vol *cloud.Volume) bool { return field(vol) == value }, nil
	}
	return nil, cloud.Errorf(cloud.Invalid, "Invalid filters %.60q are found in query options.", key)
}

// metadataFilter reads pairs in JSON, or with single quotes as Python and gophercloud write them.
func metadataFilter(text string) (func(*cloud.Volume) bool, error) {
	var pairs map[string]string
	if json.Unmarshal([]byte(text), &pairs) != nil &&
		json.Unmarshal([]byte(strings.ReplaceAll(text, "'", `"`)), &pairs) != nil {
		return nil, cloud.Errorf(cloud.Invalid, "Invalid input: the filter metadata is a map of strings.")
	}
	return func(vol *cloud.Volume) bool {
		has := metadataOf(vol)
		for key, want := range pairs {
			if value, ok := has[key]; !ok || value != want {
				return false
			}
		}
		return true
	}, nil
}

// sortVolumes sorts by a list such as "size:asc,name". As in Cinder, the default direction is descending.
func sortVolumes(all []*cloud.Volume, order string) error {
	for _, term := range slices.Backward(strings.FieldsFunc(order, func(r rune) bool { return r == ',' })) {
		key, direction, _ := strings.Cut(term, ":")
		field, sign := fields[key], map[string]int{"asc": 1, "desc": -1, "": -1}[direction]
		if field == nil || sign == 0 {
			return cloud.Errorf(cloud.Invalid, "Invalid sort key or direction: %.60q.", term)
		}
		slices.SortStableFunc(all, func(a, b *cloud.Volume) int {
			if key == "size" {
				return sign * cmp.Compare(a.GiB, b.GiB)
			}
			return sign * strings.Compare(field(a), field(b))
		})
	}
	return nil
}
