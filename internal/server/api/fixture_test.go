package api_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// fixture is a whole controller of simulated hosts with the API in front, as a server has it.
type fixture struct {
	t      testing.TB
	rec    *cluster.Memory
	world  *sim.World
	ctl    *reconcile.Controller
	stop   func() // ends the controller
	key    *seal.Key
	log    *logBuffer
	ports  api.Ports
	server *httptest.Server
	tokens map[state.Role]string
}

// logBuffer is a log that tests read.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

// Write keeps a line.
func (j *logBuffer) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.buf.Write(p)
}

func (j *logBuffer) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.buf.String()
}

func newFixture(t testing.TB) *fixture {
	t.Helper()
	return newFixtureOn(t, cluster.NewMemory(state.Sim), sim.New(sim.Options{}))
}

// newFixtureOn starts a controller for a record and hosts that may have a past.
func newFixtureOn(t testing.TB, rec *cluster.Memory, world *sim.World) *fixture {
	t.Helper()
	h := &fixture{t: t, rec: rec, world: world, key: seal.NewKey(), log: &logBuffer{}, tokens: map[state.Role]string{}}
	log := slog.New(slog.NewTextHandler(h.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	images := &disk.Images{Source: disk.Simulated{}, Cache: disk.NewCache(disk.CacheOptions{})}
	h.ctl = reconcile.New(h.rec, world, reconcile.Options{
		Log: log, Switches: world, Images: reconcile.Images{Open: h.key.Open, Images: images},
		Backups: backup.Folders{Root: t.TempDir(), Simulated: true},
	})
	for _, role := range []state.Role{state.Viewer, state.Operator, state.Admin} {
		id, text, hash := auth.NewToken()
		h.propose(state.Command{
			CreateToken: &state.CreateToken{ID: id, Name: "the " + string(role), Role: role, Hash: hash},
		})
		h.tokens[role] = text
	}
	h.ports = api.Ports{
		Planner: h.ctl, Executor: h.ctl, Inspector: h.ctl, Consoles: h.ctl, Record: h.rec, Sealer: sealer{h.key},
		Keys: sealer{h.key}, Shared: true, Log: log, LastObservation: h.ctl.LastObservation,
		Identity: wire.Identity{Version: "1.2.3", Mode: "sim", Command: "server"},
	}
	h.server = h.serve(h.ports)
	ctx, stop := context.WithCancel(context.Background())
	ran := make(chan error, 1)
	go func() { ran <- h.ctl.Run(ctx) }()
	h.stop = sync.OnceFunc(func() {
		stop()
		<-ran
		_ = h.ctl.Close()
	})
	t.Cleanup(h.stop)
	return h
}

type sealer struct{ *seal.Key }

func (s sealer) Seal(plain string) (spec.Secret, error) { return s.Key.Seal(plain), nil }

func (s sealer) SealedBy(secrets []spec.Secret) ([]string, error) {
	ids := make([]string, len(secrets))
	for i := range secrets {
		ids[i] = s.Key.SealedBy(secrets[i])
	}
	return ids, nil
}

// rekey goes on with another key.
func (h *fixture) rekey(key *seal.Key) {
	h.key, h.ports.Sealer, h.ports.Keys = key, sealer{key}, sealer{key}
	h.server = h.serve(h.ports)
}

// serve serves over TCP on loopback.
func (h *fixture) serve(ports api.Ports) *httptest.Server {
	server := httptest.NewUnstartedServer(api.New(ports))
	server.Config.ConnContext = auth.ConnContext
	server.Start()
	h.t.Cleanup(server.Close)
	return server
}

func (h *fixture) propose(c state.Command) {
	h.t.Helper()
	r, err := h.rec.Propose(context.Background(), c)
	if err != nil || r.Refused != nil {
		h.t.Fatal(err, r.Refused)
	}
}

// as returns a client with a token of that role.
func (h *fixture) as(role state.Role) *client.Client { return h.at(role, h.server.URL) }

func (h *fixture) at(role state.Role, addresses ...string) *client.Client {
	h.t.Helper()
	c, err := client.Remote{Addresses: addresses, Token: h.tokens[role]}.Open()
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(c.Close)
	return c
}

// fleet is a spec of two hosts and n instances, whose user data is as given.
func fleet(n int, userData string) *spec.Spec {
	s := &spec.Spec{
		Fleet: "default", Stack: "default",
		Pools:   []spec.Pool{{Address: "pool.vms", Name: "vms", Type: spec.PoolDir, Path: "/srv/vms"}},
		Flavors: []spec.Flavor{{Address: "flavor.small", Name: "small", VCPUs: 1, RAM: 1024, Disk: 10240}},
		Images: []spec.Image{
			{Address: "image.debian", Name: "debian", Location: "/debian.qcow2", Format: "qcow2",
				Checksum: "sha256:" + strings.Repeat("0", 64)},
		},
		Networks: []spec.Network{{Address: "network.lan", Name: "lan", Bridge: "br0", CIDR: "10.0.0.0/16"}},
	}
	for i := range 2 {
		name := fmt.Sprintf("kvm%d", i+1)
		s.Hosts = append(s.Hosts, spec.Host{
			Address: spec.NewAddress("host", name), Name: name, URI: "sim://" + name, Mode: spec.ModeActive,
		})
	}
	for i := range n {
		in := spec.Instance{
			Address: spec.NewAddress("instance", "vm").Index(i), Name: fmt.Sprintf("vm-%d", i), Flavor: "flavor.small",
			Image: "image.debian",
			Pool:  "pool.vms", State: spec.Running, NICs: []spec.NIC{{Network: "network.lan"}},
			Metadata:        map[string]string{"n": fmt.Sprint(i)},
			ShutdownTimeout: spec.DefaultShutdownTimeout, TrashRetention: spec.DefaultTrashRetention,
		}
		if userData != "" {
			in.UserData = spec.NewSecret(userData)
		}
		s.Instances = append(s.Instances, in)
	}
	return s
}

// encoded seals a spec with the fixture's key.
func (h *fixture) encoded(s *spec.Spec) *wire.Spec {
	h.t.Helper()
	seal.Spec(h.key, s)
	out, err := api.EncodeSpec(s)
	if err != nil {
		h.t.Fatal(err)
	}
	return out
}

// plan plans as a viewer.
func (h *fixture) plan(s *wire.Spec) *wire.Plan {
	h.t.Helper()
	p, err := h.as(state.Viewer).Plan(h.t.Context(), wire.PlanRequest{Spec: s})
	if err != nil {
		h.t.Fatal(err)
	}
	return p
}

// apply applies to the end.
func (h *fixture) apply(c *client.Client, s *wire.Spec, request string) *wire.Result {
	h.t.Helper()
	p, err := h.as(state.Operator).Plan(h.t.Context(), wire.PlanRequest{Spec: s})
	if err != nil {
		h.t.Fatal(err)
	}
	var result *wire.Result
	err = c.Apply(h.t.Context(), wire.ApplyRequest{Spec: s, Base: p.Base, Digest: p.Digest, Request: request,
		By: "somebody else"}, func(e wire.Event) error {
		result = e.Result
		return nil
	})
	if err != nil || result == nil {
		h.t.Fatalf("apply %s: %v, %v", request, result, err)
	}
	return result
}

// until waits for the record to become so.
func (h *fixture) until(what string, so func(state.State) bool) {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), time.Minute)
	defer cancel()
	for {
		changes := h.rec.Changes()
		if so(h.rec.State()) {
			return
		}
		select {
		case <-changes:
		case <-ctx.Done():
			h.t.Fatalf("it never came to this: %s", what)
		}
	}
}

// destroy ends everything.
func (h *fixture) destroy(c *client.Client) {
	h.t.Helper()
	all := wire.Options{Destroy: true}
	p, err := c.Plan(h.t.Context(), wire.PlanRequest{Options: all})
	if err == nil {
		err = c.Apply(h.t.Context(), wire.ApplyRequest{Options: all, Base: p.Base, Digest: p.Digest},
			func(wire.Event) error { return nil })
	}
	if err != nil {
		h.t.Fatal(err)
	}
}

// chunkOf names data by its digest.
func chunkOf(data []byte) wire.Chunk {
	return wire.Chunk{Digest: fmt.Sprintf("%x", sha256.Sum256(data)), Data: data}
}
