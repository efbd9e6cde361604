package cloud

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

const testCluster = "6f1c9a52-3f8e-4d7a-9c11-5a7b8c9d0e1f"

// recordOf returns a record in which the host stack has n guests with an operation each, and stack shop has one.
func recordOf(n int) state.State {
	st, s := state.State{ClusterID: testCluster}, &spec.Spec{}
	for i := range n + 1 {
		a := spec.Address("instance.web").Index(i)
		if i == n {
			a = "shop/instance.db"
		}
		s.Instances = append(s.Instances, spec.Instance{Address: a, Name: a.DefaultName()})
		st.Instances = st.Instances.With(string(a), &state.Instance{
			Address: a, UUID: state.InstanceUUID(testCluster, a, 1), CreatedAt: time.Unix(int64(i/3), 0),
			NICs: []state.NIC{{MAC: state.MAC(testCluster, a, "nic0")}},
		})
		id := fmt.Sprint("1-", i)
		st.Operations = st.Operations.With(id, &state.Operation{ID: id, Instance: a, Phase: state.Done})
	}
	st.Desired = state.NewDesired(s)
	return st.Reindex()
}

func viewOf(c *Cloud, st state.State, tenant string) *View {
	return &View{Cloud: c, State: st, Observed: &observed.Fleet{}, Tenant: tenant, Caller: auth.Caller{Tenant: tenant}}
}

func TestARequestAboutOneServerAllocatesAsMuchInAnyFleet(t *testing.T) {
	allocations := func(n int) float64 {
		c, st, now := &Cloud{}, recordOf(n), time.Unix(0, 0)
		return testing.AllocsPerRun(5, func() {
			in, _ := st.Instances.Get("instance.web[7]")
			changed := *in
			now, changed.CreatedAt = now.Add(time.Second), now
			st.Instances, st.Index = st.Instances.With(string(in.Address), &changed), st.Index+1

			v := viewOf(c, st, "")
			s, err := v.Server(in.UUID)
			if err != nil {
				t.Fatal(err)
			}
			if p, err := v.Port(v.PortsOf(s)[0].ID); err != nil || p.Server.ID != s.ID || s.Task != "" {
				t.Fatalf("%+v, %v", p, err)
			}
			if _, err := v.Server("web-7"); err == nil {
				t.Fatal("a name is no id")
			}
			small := viewOf(c, st, "shop")
			if _, err := small.Server(in.UUID); err == nil || len(small.Servers()) != 1 ||
				small.QuotaOf("shop").Used[spec.QuotaInstances] != 1 {
				t.Fatal("the small project doesn't have just its own server")
			}
			if _, err := small.Port(v.PortsOf(s)[0].ID); err == nil {
				t.Fatal("the small project sees a port of the other")
			}
		})
	}
	if small, large := allocations(100), allocations(3000); large > 1.5*small {
		t.Errorf("%.0f allocations among 100 guests, and %.0f among 3,000", small, large)
	}
}

// Views of different versions take turns, as those of simultaneous requests do.
func TestLookupsFollowTheRecordBothWays(t *testing.T) {
	first := recordOf(12)
	versions := []state.State{first, recordOf(5), recordOf(0)}
	edit := func(change func(*state.State)) {
		versions = append(versions, first)
		change(&versions[len(versions)-1])
	}
	in, _ := first.Instances.Get("instance.web[3]")
	edit(func(st *state.State) { st.Instances = st.Instances.Without("instance.web[3]") })
	edit(func(st *state.State) {
		st.Instances = st.Instances.Without("instance.web[3]")
		st.Shelved = st.Shelved.With("instance.web[3]", &state.Shelved{Instance: *in})
	})
	edit(func(st *state.State) {
		moved := *in
		moved.Address = "instance.other"
		st.Instances = st.Instances.Without("instance.web[3]").With("instance.other", &moved)
	})
	edit(func(st *state.State) {
		st.Objects = st.Objects.With("shop/instance.new", &state.Object{
			Address: "shop/instance.new", ID: "id", Name: "new", Block: state.Block{Instance: &spec.Instance{}},
		})
		st.Operations = st.Operations.Without("1-3")
	})
	describe := func(v *View) (lines []string) {
		for key, e := range v.lookups().servers.All() {
			lines = append(lines, fmt.Sprintf("%q %s %s %s", key, e.Address, e.ID, e.Name))
		}
		for key := range v.lookups().operations.All() {
			lines = append(lines, key)
		}
		return lines
	}
	shared := &Cloud{}
	for i, from := range versions {
		for k, to := range versions {
			viewOf(shared, from, "").lookups()
			got, want := describe(viewOf(shared, to, "")), describe(viewOf(&Cloud{}, to, ""))
			if !slices.Equal(got, want) {
				t.Errorf("from version %d to %d:\n%q\nwant\n%q", i, k, got, want)
			}
		}
	}
	var order []spec.Address
	for e := range viewOf(shared, first, "").Entries() {
		order = append(order, e.Address)
	}
	want := []spec.Address{"instance.web[9]", "instance.web[11]", "instance.web[10]", "instance.web[8]"}
	if len(order) != 12 || !slices.Equal(order[:4], want) {
		t.Errorf("the order is %v", order)
	}
	named := slices.Collect(viewOf(shared, first, "").EntriesNamed("web-1", "web-11", "db", ""))
	if len(named) != 3 || named[0].Name != "web-11" || named[2].Name != "web-1" {
		t.Errorf("by name: %v", named)
	}
}
