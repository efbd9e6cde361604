package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/auth"
	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// place says where the record of a folder is and whether it is about real hosts.
type place struct {
	dir      string // of the spec
	fleet    string // as the spec has it
	simulate bool
	hostless bool                 // the spec has no host that says whether they are simulated
	command  string               // for others who ask what is running
	version  string               // the version of this binary
	networks []hypervisor.Network // what simulated hosts have
	folder   func() *wire.Folder  // how the folder stands, while it is watched

	server *client.Remote // nil: the record is beside the spec

}

// record is the folder of the record: a simulation has its own, so that it can't touch the real one.
func (p place) record() string {
	if p.simulate {
		return filepath.Join(p.dir, ".novaplan", "sim")
	}
	return filepath.Join(p.dir, ".novaplan")
}

// onlySimulated: it is asked about real hosts, and all that was ever applied here was a simulation.
func (p place) onlySimulated() bool {
	simulation := p
	simulation.simulate = true
	return p.server == nil && !p.simulate && !cluster.Exists(p.record()) && cluster.Exists(simulation.record())
}

func (p place) mode() state.Mode {
	if p.simulate {
		return state.Sim
	}
	return state.Real
}

// session is a connection to the controller of a folder: one in another process that has the record
// open, or one in this process.
type session struct {
	*client.Client
	identity wire.Identity
	local    *controller // nil when another process is asked
	remote   bool        // it is a server's

	connect func(context.Context) (net.Conn, error) // to the one of this machine
	heir    *heir                                   // nil: the session ends with whom it is to
}

// close ends the session; a controller in this process ends with it.
func (s *session) close() error {
	s.Client.Close()
	switch {
	case s.local != nil:
		return s.local.close()
	case s.heir != nil:
		return s.heir.close()
	}
	return nil
}

// reach opens a session that only reads: whoever has the record open is asked, else the record is
// replayed. Who just took the record serves it in a moment.
func reach(ctx context.Context, p place) (*session, error) {
	if p.server != nil {
		return p.visit(ctx)
	}
	for tries := 1; ; tries++ {
		if s := dial(ctx, p); s != nil {
			return s.outlive(p), nil
		}
		local, err := newReader(ctx, p)
		if err == nil {
			return local.session(), nil
		}
		var locked *cluster.LockedError
		if !errors.As(err, &locked) || tries == reachTries || ctx.Err() != nil {
			return nil, explainOpen(err, p, forReading)
		}
	}
}

// reachTries is how often a record that is locked but not served is looked at; each try waits a while for
// the lock.
const reachTries = 4

// take opens a session that may change things: this process has the record to itself, or a server has it.
// A controller of this process is handed to prepare before anybody else can ask it.
func take(
	ctx context.Context, p place, begin cluster.Options, opts reconcile.Options, prepare ...func(*controller),
) (*session, error) {
	if p.server != nil {
		return p.visit(ctx)
	}
	if s := dial(ctx, p); s != nil {
		defer s.close()
		return nil, running(s.identity)
	}
	local, err := newWriter(ctx, p, begin, opts, prepare...)
	if err != nil {
		return nil, explainOpen(err, p, forWriting)
	}
	return local.session(), nil
}

func running(id wire.Identity) error {
	return &wire.Error{
		Code:    api.CodeBusy,
		Message: fmt.Sprintf("another command is running here: novaplan %s (pid %d)", id.Command, id.PID),
		Detail:  []string{"Wait for it to end. Meanwhile novaplan plan, status, explain and console work."},
	}
}

// dialWait bounds how long a process that has the record open may take to answer.
const dialWait = 2 * time.Second

// dial connects to the process that has the record open, if there is one.
func dial(ctx context.Context, p place) *session {
	ctx, cancel := context.WithTimeout(ctx, dialWait)
	defer cancel()
	socket := cluster.Socket(p.record())
	connect := func(ctx context.Context) (net.Conn, error) { return platform.DialLocal(ctx, socket) }
	c := client.New(connect)
	id, err := c.Identity(ctx)
	if err != nil {
		c.Close()
		return nil
	}
	return &session{Client: c, identity: id, connect: connect}
}

// outlive returns the session, going on with whoever has the record when the process it is to has ended.
func (s *session) outlive(p place) *session {
	s.Client.Close()
	h := &heir{place: p, first: s.connect}
	return &session{Client: client.New(h.connect), identity: s.identity, connect: h.connect, heir: h}
}

// listenLocal opens the socket for who runs the server, and root. One that was left there is nobody's: its
// folder is locked.
func listenLocal(path string) (net.Listener, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("socket: %w", err)
	}
	l, err := platform.ListenLocal(path)
	if err != nil {
		return nil, fmt.Errorf("socket: %w", err)
	}
	return l, nil
}

// listen serves the handler to other processes, in the record's folder.
func listen(p place, handler http.Handler) (*http.Server, error) {
	l, err := listenLocal(cluster.Socket(p.record()))
	if err != nil {
		return nil, err
	}
	server := &http.Server{Handler: handler, ConnContext: auth.ConnContext}
	go func() { _ = server.Serve(l) }()
	return server, nil
}

// sameFleet refuses a spec of another fleet: a wrong branch, or a copied folder.
func (s *session) sameFleet(fleet string) error {
	if fleet == s.identity.Fleet {
		return nil
	}
	return &wire.Error{
		Code:    api.CodeInvalid,
		Message: fmt.Sprintf("this spec is of fleet %q, the record here is of fleet %q", fleet, s.identity.Fleet),
		Detail: []string{
			"Is this the right branch, the right folder? A fleet can't be renamed: its name stands on every host.",
		},
	}
}

// newPlace returns the location of the real record in dir, as used by the named command.
func (c *cli) newPlace(dir, command string) place {
	return place{dir: dir, command: command, version: c.Build.Version}
}

// placeOf finds the record that a spec belongs to; simulate is the value of -simulate. For a simulation it also
// points the hosts of s at simulated ones. The language has already refused specs that mix both kinds of hosts.
func (c *cli) placeOf(dir string, s *spec.Spec, simulate bool, command string) place {
	p := c.newPlace(dir, command)
	p.fleet, p.simulate = s.Fleet, simulate || s.Simulated()
	if len(s.Hosts) == 0 && !simulate { // Without hosts, only the record shows which kind they were.
		p.simulate, p.hostless = p.onlySimulated(), true
	}
	if p.simulate {
		p.rewire(s)
	}
	if !simulate {
		p.server = c.server()
	}
	return p
}

// backendConfig describes the hosts that belong to the record.
func (p place) backendConfig(clusterID string) worldConfig {
	return worldConfig{
		ClusterID: clusterID, Mode: p.mode(), SimDir: filepath.Join(p.record(), "hosts"), Networks: p.networks,
	}
}

// rewire gives every host a simulated URI, and the hosts whatever the spec plugs NICs into.
func (p *place) rewire(s *spec.Spec) {
	for i := range s.Hosts {
		h := &s.Hosts[i]
		h.URI, h.PeerURI = "sim://"+h.Name, ""
	}
	p.networks = append(p.networks, reconcile.NetworksOf(s)...)
	slices.SortFunc(p.networks, func(a, b hypervisor.Network) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	p.networks = slices.Compact(p.networks)
}
