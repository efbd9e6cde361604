package image

import (
	"encoding/csv"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// filter selects images by their JSON.
type filter func(rest.Object) bool

// notFilters are the parameters of a list that select nothing. An image has no members whose status could count.
var notFilters = []string{"limit", "marker", "sort", "sort_key", "sort_dir", "member_status"}

// parseFilters combines the filters of a query into one. As in Glance, a parameter that is no field names a property.
func parseFilters(query url.Values) (filter, error) {
	var all []filter
	if !query.Has("os_hidden") {
		all = append(all, oneOf("os_hidden", "false"))
	}
	for key, values := range query {
		for _, value := range values {
			if slices.Contains(notFilters, key) || key == "visibility" && value == "all" {
				continue
			}
			f, err := parseFilter(key, value)
			if err != nil {
				return nil, err
			}
			all = append(all, f)
		}
	}
	return func(o rest.Object) bool { return !slices.ContainsFunc(all, func(f filter) bool { return !f(o) }) }, nil
}

func parseFilter(key, value string) (filter, error) {
	invalid := cloud.Errorf(cloud.Invalid, "Invalid value %.60q for the filter %.60q.", value, key)
	switch key {
	case "tag":
		return func(o rest.Object) bool { return slices.Contains(o["tags"].([]string), value) }, nil
	case "created_at", "updated_at":
		return parseTimeFilter(key, value)
	case "size_min", "size_max":
		limit, err := strconv.ParseInt(value, 10, 64)
		if err != nil {
			return nil, invalid
		}
		return func(o rest.Object) bool {
			size, known := o["size"].(int64)
			return known && (size == limit || size > limit == (key == "size_min"))
		}, nil
	case "protected", "os_hidden":
		if value = strings.ToLower(value); value != "true" && value != "false" {
			return nil, invalid
		}
	case "visibility":
		if !slices.Contains(visibilities, value) {
			return nil, invalid
		}
	case "id", "name", "status", "disk_format", "container_format":
		if choices, ok := strings.CutPrefix(value, "in:"); ok {
			values, err := csv.NewReader(strings.NewReader(choices)).Read()
			if err != nil {
				return nil, invalid
			}
			return oneOf(key, values...), nil
		}
		value = strings.TrimPrefix(value, "eq:")
	}
	return oneOf(key, value), nil
}

func oneOf(key string, values ...string) filter {
	return func(o rest.Object) bool { return o[key] != nil && slices.Contains(values, text(o[key])) }
}

// comparisons has the results of a comparison that each operator accepts.
var comparisons = map[string][]int{"eq": {0}, "neq": {-1, 1}, "gt": {1}, "gte": {0, 1}, "lt": {-1}, "lte": {-1, 0}}

// parseTimeFilter reads a time with an optional operator in front, such as "gte:2026-01-31T12:00:00Z".
func parseTimeFilter(key, value string) (filter, error) {
	operator, after, _ := strings.Cut(value, ":")
	accepted := comparisons[operator]
	if accepted == nil {
		accepted, after = comparisons["eq"], value
	}
	at, err := rest.ParseTime(key, after)
	if err != nil {
		return nil, err
	}
	return func(o rest.Object) bool { return slices.Contains(accepted, compareFields(o[key], rest.Time(at))) }, nil
}
