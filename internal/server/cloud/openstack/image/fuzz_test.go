package image

import (
	"net/url"
	"testing"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

func FuzzQuery(f *testing.F) {
	f.Add(`name=in:a,"b,c"&created_at=gte:2026-01-01&size_min=1&tag=x&sort=name:asc,size`)
	f.Add("sort_key=name&sort_key=id&sort_dir=asc&os_hidden=True&name=in:")
	f.Fuzz(func(t *testing.T, text string) {
		query, _ := url.ParseQuery(text) // A request keeps the valid part too.
		a := rest.Object{"name": "a", "size": int64(1), "tags": []string{"x"}, "os_hidden": false}
		b := rest.Object{"tags": []string{}}
		if matches, err := parseFilters(query); err == nil && matches(b) {
			t.Error("an image without fields matches")
		}
		if compare, err := parseOrder(query); err == nil && compare(a, b) != -compare(b, a) {
			t.Error("the order depends on the side")
		}
	})
}

func FuzzPatch(f *testing.F) {
	f.Add("add", "/a~1b", `"c"`)
	f.Add("replace", "/status", `"active"`)
	f.Add("add", "/tags", `null`)
	f.Fuzz(func(t *testing.T, op, path, value string) {
		d := draft{new(string), "owner", &cloud.ImageSettings{Properties: map[string]string{}}}
		err := d.apply(change{op, path, []byte(value)})
		for name := range d.Properties {
			if _, isField := fields[name]; isField || err != nil {
				t.Errorf("the property %q was set: %v", name, err)
			}
		}
	})
}
