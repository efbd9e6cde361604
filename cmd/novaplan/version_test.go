package main

import (
	"runtime/debug"
	"testing"
)

func TestRelease(t *testing.T) {
	for _, tc := range []struct{ linked, module, want string }{
		{"v2.3.1", "", "2.3.1"},
		{"v2.3.1-dirty", "", "2.3.1"},
		{"dev", "v2.3.1", "2.3.1"},      // go install ...@v2.3.1
		{"0725f72", "", nextRelease},    // no tag, no module
		{"dev", "(devel)", nextRelease}, // go build without version control
		{"1234567", "(devel)", "0.1.0"}, // a commit of digits alone is no version
		{"dev", "v0.0.0-20261223064459-0725f72fbc5b+dirty", nextRelease},
		{"v0.0.9-14-g0725f72", "", nextRelease},
		{"v2.3.1-14-g0725f72", "", "2.3.1"},
	} {
		read := func() (*debug.BuildInfo, bool) {
			return &debug.BuildInfo{Main: debug.Module{Version: tc.module}}, tc.module != ""
		}
		if got := releaseOf(buildVersion(tc.linked, read)); got != tc.want {
			t.Errorf("linked as %q, the module as %q: counts as %s, want %s", tc.linked, tc.module, got, tc.want)
		}
	}
}
