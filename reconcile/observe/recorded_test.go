package observe

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// TestRecordedDisks: the copies that a resize keeps are counted with their instance. Treating them as foreign files
// would count them twice.
func TestRecordedDisks(t *testing.T) {
	in := &state.Instance{Address: "instance.a", Host: "host.a", Pool: state.Pool{Path: "/p", Shared: true},
		Disks: []state.Disk{{Role: "root", Path: "/p/now"}},
		Kept:  &state.Kept{Disks: []state.Disk{{Role: "root", Path: "/p/before"}}}}
	st := state.State{Instances: state.Map[*state.Instance]{}.With("instance.a", in)}
	if ours := RecordedDisks(st)("host.a", spec.Pool{Path: "/p", Shared: true}); !ours["now"] || !ours["before"] ||
		len(ours) != 2 {
		t.Errorf("ours are %v", ours)
	}
}

// TestRecordedVolumes: a local pool has the volumes that are on its host, a shared one those of all hosts.
func TestRecordedVolumes(t *testing.T) {
	var st state.State
	for file, pool := range map[string]state.Pool{
		"/p/here": {Path: "/p"}, "/q/elsewhere": {Path: "/q"}, "/s/shared": {Path: "/s", Shared: true},
	} {
		st.Volumes = st.Volumes.With(file, &state.Volume{Host: "host.a", Pool: pool, Path: file})
	}
	for _, c := range []struct {
		host spec.Address
		pool spec.Pool
		want string
	}{
		{"host.a", spec.Pool{Path: "/p"}, "here"},
		{"host.b", spec.Pool{Path: "/p"}, ""},
		{"host.b", spec.Pool{Path: "/s", Shared: true}, "shared"},
	} {
		got := RecordedDisks(st)(c.host, c.pool)
		if len(got) != min(1, len(c.want)) || c.want != "" && !got[c.want] {
			t.Errorf("%s, %+v: ours are %v, want %q", c.host, c.pool, got, c.want)
		}
	}
}
