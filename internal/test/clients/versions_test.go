package clients

import (
	"testing"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

// at returns the header that asks for a microversion.
func at(version string) []string { return []string{"OpenStack-API-Version", "compute " + version} }

func TestMicroversions(t *testing.T) {
	t.Parallel()
	u := cloudtest.Shared(t).NewUser(t, "versions")
	if r := u.Do(t, 200, "GET /compute/v2.1/", "", "X-Auth-Token", ""); r.Text("version", "version") != "2.93" ||
		r.Text("version", "links", 0, "href") != u.URL+"/compute/v2.1/" {
		t.Errorf("the version document: %s", r.Body)
	}
	for _, c := range []struct {
		header []string
		status int
		served string
	}{
		{nil, 404, "2.1"}, {at("2.37"), 404, "2.37"}, {at("latest"), 404, "2.93"},
		{[]string{"X-OpenStack-Nova-API-Version", "2.8"}, 404, "2.8"},
		{[]string{"OpenStack-API-Version", "volume 3.1"}, 404, "2.1"},
		{at("2.94"), 406, ""}, {at("3.1"), 406, ""}, {at("two"), 400, ""},
		{[]string{"X-Auth-Token", "np_none"}, 401, "2.1"},
	} {
		r := u.Do(t, c.status, "GET /compute/v2.1/servers/nobody", "", c.header...)
		if got := r.Header.Get("X-OpenStack-Nova-API-Version"); got != c.served || r.Header.Get("Vary") == "" {
			t.Errorf("%v: served %q, want %q; headers %v", c.header, got, c.served, r.Header)
		}
	}
}
