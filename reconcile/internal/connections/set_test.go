package connections_test

import (
	"context"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk/sharedpool"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/connections"
	"github.com/novaplan/novaplan/spec"
)

// trackingDriver is a driver that notes which URIs have a connection.
type trackingDriver struct {
	hypervisor.Driver
	open []string
}

type trackedHost struct {
	hypervisor.Host
	driver *trackingDriver
	uri    string
}

func (d *trackingDriver) Open(_ context.Context, t hypervisor.Target) (hypervisor.Host, error) {
	d.open = append(d.open, t.URI)
	return &trackedHost{driver: d, uri: t.URI}, nil
}

func (h *trackedHost) Close() error {
	h.driver.open = slices.DeleteFunc(h.driver.open, func(uri string) bool { return uri == h.uri })
	return nil
}

// fixedRecord is a record whose state a test sets.
type fixedRecord struct {
	sharedpool.Record
	st state.State
}

func (f *fixedRecord) State() state.State { return f.st }
func (f *fixedRecord) Term() uint64       { return 0 }

// TestAPlanTakesNoConnectionAway: a plan that connects to a host differently leaves the connection of running
// operations open. The unused connection is closed with the last observation, once the work is done.
func TestAPlanTakesNoConnectionAway(t *testing.T) {
	at := func(uri string) *spec.Host { return &spec.Host{Address: "host.a", Name: "a", URI: uri} }
	inForce := func(uri string) *state.Desired {
		return state.NewDesired(&spec.Spec{Hosts: []spec.Host{*at(uri)}})
	}
	move := &state.Operation{ID: "1", Action: state.Migrate, From: "host.a", To: "host.b", Phase: state.Running}
	drv, rec := &trackingDriver{}, &fixedRecord{}
	rec.st.Desired = inForce("old")
	rec.st.Operations = rec.st.Operations.With("1", move)
	h := connections.New(rec, drv, nil)
	look := func(uri string) hypervisor.Host {
		t.Helper()
		defer h.Hold()()
		host, err := h.Connect(t.Context(), at(uri))
		if err != nil {
			t.Fatal(err)
		}
		return host
	}
	open := func(when string, want ...string) {
		t.Helper()
		if !slices.Equal(drv.open, want) {
			t.Errorf("%s: connections to %v, want %v", when, drv.open, want)
		}
	}
	work := look("old")
	look("new")
	open("planned during work", "old", "new")
	again, err := h.Host(t.Context(), "host.a")
	if err != nil || again != h.Guard.Wrap(&rec.st.Desired.Spec.Hosts[0], work) {
		t.Errorf("work goes on with %v, %v; want the connection that it has", again, err)
	}
	look("newer")
	open("planned again during work", "old", "new", "newer")
	rec.st.Operations = state.Map[*state.Operation]{}
	look("newest")
	open("the work is done", "old", "newest")
	rec.st.Desired = inForce("newest")
	look("newest")
	open("applied", "newest")
	if err := h.Close(); err != nil {
		t.Fatal(err)
	}
	open("closed")
}
